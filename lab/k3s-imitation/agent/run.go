package agent

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/sirupsen/logrus"

	"belay.test/dist/face/balancer"
	"belay.test/dist/face/children"
	"belay.test/dist/face/images"
	"belay.test/dist/face/logfile"
	"belay.test/dist/face/options"
	"belay.test/dist/release"
)

// stopGrace is how long the kubelet may take to stop.
const stopGrace = 5 * time.Second

type agent struct {
	*settings
	release release.Release
	set     *children.Set
	kubelet *children.Child
}

// Run is `k3s agent`; it returns the exit code.
func Run(r release.Release, args []string) int {
	logrus.SetFormatter(&logrus.TextFormatter{DisableColors: true, FullTimestamp: true})
	values, err := options.Parse(options.Agent, r.Minor(), args, func(message string) { logrus.Warn(message) })
	if err != nil {
		return fatal(err)
	}
	if file := values.Text("log", ""); logfile.Wanted(file) {
		code, err := logfile.Keep(file, values.Bool("alsologtostderr"), append([]string{"agent"}, args...))
		if err != nil {
			return fatal(err)
		}
		return code
	}
	s, err := readSettings(values)
	if err != nil {
		return fatal(err)
	}
	logrus.Infof("Starting k3s agent %s (%s)", r.Tag, r.ShortCommit())
	executable, err := os.Executable()
	if err != nil {
		return fatal(err)
	}
	program := func(name string) string { return release.ProgramOf(executable, name) }
	a := &agent{settings: s, release: r, set: children.NewSet(program, "/")}
	ctx, cancel := a.set.Watch()
	if err := a.start(ctx, cancel); err != nil {
		cancel(err) // keeps an earlier cause
	}
	<-ctx.Done()
	if cause := context.Cause(ctx); !errors.Is(cause, children.ErrAsked) {
		return fatal(cause)
	}
	a.set.Stopping()
	a.kubelet.Stop(stopGrace)
	return 0
}

func fatal(err error) int {
	logrus.StandardLogger().Logf(logrus.FatalLevel, "Error: %v", err)
	return 1
}

// start joins the cluster, then runs the kubelet. Without a server it does not return.
func (a *agent) start(ctx context.Context, cancel context.CancelCauseFunc) error {
	if err := os.MkdirAll(a.Agent(), 0o700); err != nil {
		return err
	}
	url := a.server.String()
	var balanced *balancer.Balancer
	if !a.values.Bool("disable-apiserver-lb") {
		var err error
		if balanced, err = balancer.Start(a.Agent("etc"), a.server, a.values.Text("lb-server-port", "6444")); err != nil {
			return err
		}
		url = balanced.URL()
	}
	client, err := a.connect(ctx, url)
	if err != nil {
		return err
	}
	if err := a.configure(ctx, client, url); err != nil {
		return err
	}
	if balanced != nil {
		go a.servers(ctx, client, balanced)
	}
	if err := Stage(a.Layout, a.release); err != nil {
		return err
	}
	if err := WaitForAPI(ctx, a.Agent("k3scontroller.kubeconfig")); err != nil {
		return err
	}
	go func() {
		if err := a.announce(ctx); err != nil {
			cancel(err)
		}
	}()
	if err := images.Import(ctx, a.Agent("images"), images.StoreOf(a.DataDir)); err != nil {
		return err
	}
	a.kubelet, err = a.set.Start("kubelet", Kubelet(a.Layout, a.values, a.release.Containerd)...)
	return err
}

// announce tells systemd that the agent is ready when the Node is there and has
// been described. So a node that joins is ready once its kubelet has registered
// it, and one that comes back at once, whatever its kubelet does.
func (a *agent) announce(ctx context.Context) error {
	api, err := Dial(a.Agent("kubelet.kubeconfig"))
	if err != nil {
		return err
	}
	if err := Describe(ctx, api, a.Layout, a.values, map[string]string{}, nil); err != nil {
		return err
	}
	logrus.Info("k3s agent is up and running")
	_, err = daemon.SdNotify(false, "READY=1\n")
	return err
}
