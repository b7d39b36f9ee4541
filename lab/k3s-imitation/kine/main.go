// kine, a program of its own: it asks for newer k8s.io modules than
// Kubernetes 1.33 and 1.34 can bear, so one build of it serves all minors.
//
// It serves db/state.db of the working directory, or what KINE_ENDPOINT names. That is no flag, because it may have a password.
package main

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/k3s-io/kine/pkg/drivers"
	_ "github.com/k3s-io/kine/pkg/drivers/mysql"
	_ "github.com/k3s-io/kine/pkg/drivers/pgsql"
	_ "github.com/k3s-io/kine/pkg/drivers/sqlite" // registers the default driver
	"github.com/k3s-io/kine/pkg/server"
	"github.com/k3s-io/kine/pkg/tls"
	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
)

// socket is relative to server/, as on K3s, because the absolute path of a deep
// data directory would not fit into a socket address (108 bytes).
const socket = "kine.sock"

func main() {
	emulated := flag.String("emulated-etcd-version", "", "version to report")
	flag.Parse()
	logrus.SetFormatter(&logrus.TextFormatter{DisableColors: true, FullTimestamp: true})
	if err := serve(*emulated, os.Getenv("KINE_ENDPOINT")); err != nil {
		logrus.Errorf("kine: %v", err)
		os.Exit(1)
	}
}

// serve ends with SIGTERM. Numbers are those of kine's CLI and of its package
// endpoint, which is left out because it compiles a whole NATS server. Without
// an endpoint the database is kine's own default.
func serve(emulated, from string) error {
	asked, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	// The database closes after the last request.
	var database sync.WaitGroup
	open, closeDatabase := context.WithCancel(context.Background())
	defer closeDatabase()
	isShared, backend, err := drivers.New(open, &database, &drivers.Config{
		Endpoint:         from,
		BackendTLSConfig: tls.Config{CAFile: os.Getenv("KINE_CA_FILE")},
		CompactInterval:  5 * time.Minute,
		CompactTimeout:   5 * time.Second,
		CompactMinRetain: 1000,
		CompactBatchSize: 1000,
		PollBatchSize:    500,
	})
	if err != nil {
		return fmt.Errorf("failed to create driver: %w", err)
	}
	if err := backend.Start(open); err != nil {
		return fmt.Errorf("starting kine backend: %w", err)
	}
	if isShared {
		backend = &inOrder{Backend: backend}
	}
	listener, err := listen()
	if err != nil {
		return fmt.Errorf("creating listener: %w", err)
	}
	requests := grpc.NewServer(grpc.MaxRecvMsgSize(2<<20),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second}))
	server.New(backend, "unix", 5*time.Second, emulated).Register(requests)
	logrus.Infof("Kine available at unix://%s", socket)
	go func() {
		<-asked.Done()
		time.AfterFunc(2*time.Second, requests.Stop)
		requests.GracefulStop()
	}()
	if err := requests.Serve(listener); err != nil && asked.Err() == nil {
		return err
	}
	closeDatabase()
	database.Wait()
	return nil
}

// listen replaces the socket that a killed kine has left.
func listen() (net.Listener, error) {
	if err := os.Remove(socket); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}
	return listener, os.Chmod(socket, 0o600)
}
