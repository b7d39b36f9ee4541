package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sirupsen/logrus"

	"belay.test/dist/face/bootstrap"
	"belay.test/dist/face/joining"
	"belay.test/dist/face/supervisor"
)

// promotePause is how often the leader looks after learners (K3s: 15 s, which
// would be most of what a bench of three servers waits for).
const promotePause = time.Second

// peer is the server that `server:` names.
func (v *server) peer(ctx context.Context) (*supervisor.Client, error) {
	token := v.values.Text("token", "")
	if token == "" {
		return nil, errors.New("token is required to join a cluster")
	}
	client, err := supervisor.Dial(ctx, v.values.Text("server", ""), supervisor.Server, token)
	if err != nil {
		return nil, fmt.Errorf("failed to validate token: %w", err)
	}
	return client, nil
}

// takeIdentity makes this server's keys those of the cluster that it joins.
func (v *server) takeIdentity(ctx context.Context) error {
	client, err := v.peer(ctx)
	if err != nil {
		return err
	}
	offer, err := client.Get(ctx, "/v1-k3s/server-bootstrap")
	if err != nil {
		return err
	}
	return bootstrap.Accept(offer, v.BootstrapFiles())
}

// reconcile compares keys with the cluster's: with another server's if `server:`
// names one that answers, else with a copy of this member's own database, so that a
// cluster that was switched off as a whole comes back.
func (v *server) reconcile(ctx context.Context) error {
	if v.values.Given("server") {
		err := v.takeIdentity(ctx)
		if err == nil {
			logrus.Info("Successfully reconciled with remote datastore")
			return nil
		}
		logrus.Warnf("Unable to reconcile with remote datastore: %v", err)
	}
	return reconcileWithDisk(ctx, v.member.dir(), v.password, v.BootstrapFiles())
}

// join asks until the cluster takes this server: it takes one learner at a time.
func (v *server) join(ctx context.Context) (string, error) {
	for {
		cluster, err := v.askToJoin(ctx)
		if err == nil {
			logrus.Infof("Starting etcd to join cluster with members %s", cluster)
			return cluster, nil
		}
		logrus.Infof("Waiting to join etcd cluster: %v", err)
		select {
		case <-ctx.Done():
			return "", context.Cause(ctx)
		case <-time.After(promotePause):
		}
	}
}

func (v *server) askToJoin(ctx context.Context) (string, error) {
	client, err := v.peer(ctx)
	if err != nil {
		return "", err
	}
	info, err := client.Get(ctx, "/db/info")
	if err != nil {
		return "", err
	}
	m := v.member
	return m.store.Join(ctx, info, joining.Server{Member: m.name, Node: m.NodeName, PeerURL: m.peerURL()})
}

// promote looks after learners for as long as the server runs.
func (m *member) promote(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(promotePause):
		}
		if err := m.store.Promote(ctx); err != nil && ctx.Err() == nil {
			logrus.Debugf("Failed to look after learners: %v", err)
		}
	}
}
