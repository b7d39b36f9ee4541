package components

import (
	"context"
	"strings"

	"github.com/sirupsen/logrus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"belay.test/dist/face/joining"
)

// Join adds the server as a learner, unless it was added before, and returns the
// members that its own etcd starts with. info is another server's /db/info.
func (s *EtcdStore) Join(ctx context.Context, info []byte, j joining.Server) (string, error) {
	members, err := joining.Members(info)
	if err != nil {
		return "", err
	}
	cluster, added, err := j.Among(members)
	if err != nil {
		return "", err
	}
	if added {
		return strings.Join(cluster, ","), nil
	}
	config := s.config
	config.Endpoints = nil
	for _, m := range members {
		if !m.IsLearner {
			config.Endpoints = append(config.Endpoints, m.ClientURLs...)
		}
	}
	client, err := clientv3.New(config)
	if err != nil {
		return "", err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*statusTimeout)
	defer cancel()
	logrus.Infof("Adding member %s=%s to etcd cluster %v", j.Member, j.PeerURL, cluster)
	if _, err := client.MemberAddAsLearner(ctx, []string{j.PeerURL}); err != nil {
		return "", err
	}
	return strings.Join(append(cluster, j.Member+"="+j.PeerURL), ","), nil
}

// Promote makes voters of the learners that have caught up, if this member leads.
func (s *EtcdStore) Promote(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status, err := s.client.Status(ctx, EtcdEndpoint)
	if err != nil || status.Leader != status.Header.MemberId {
		return err
	}
	members, err := s.client.MemberList(ctx)
	if err != nil {
		return err
	}
	for _, m := range members.Members {
		if !m.IsLearner {
			continue
		}
		if _, err := s.client.MemberPromote(ctx, m.ID); err != nil {
			logrus.Debugf("Unable to promote learner %s: %v", m.Name, err)
			continue
		}
		logrus.Infof("Promoted learner %s", m.Name)
	}
	return nil
}
