// Package neighbour uses a cluster during a run, as people and controllers do.
package neighbour

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
)

const (
	// Namespace has all objects of the neighbour, except its node.
	Namespace = "neighbour"
	domain    = ".neighbour.example"
	pause     = 3 * time.Second
)

// The last application does not exist at first.
var applications = []string{"till", "wiki", "blog", "preview"}

const deploy = `kubectl apply --validate=false -f - <<END
{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "$app"}, "stringData": {"mode": "good"}}
{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "$app"}, "spec": {"selector": {"app": "$app"}, "ports": [{"port": 80}]}}
{"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "$app"}, "spec": {"rules": [{"host": "$app` + domain + `",
  "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "$app", "port": {"number": 80}}}}]}}]}}
{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "$app"}, "spec": {"replicas": 1, "strategy": {"type": "Recreate"},
  "selector": {"matchLabels": {"app": "$app"}}, "template": {"metadata": {"labels": {"app": "$app"}}, "spec": {"terminationGracePeriodSeconds": 1,
  "containers": [{"name": "main", "image": "$image", "command": ["sh", "-c", "echo ok >/index.html; exec httpd -f -h /"],
    "envFrom": [{"secretRef": {"name": "$app"}}]}]}}}}
END`

type action struct {
	does, script string
	// breaks is true if the application's route stops responding.
	breaks bool
}

var actions = []action{
	{"deploys", deploy, false},
	{"updates", `kubectl set env deployment/$app STEP=$step`, false},
	{"scales up", `kubectl scale deployment/$app --current-replicas=1 --replicas=2`, false},
	{"scales down", `kubectl scale deployment/$app --replicas=0`, true},
	{"mistypes the image of", `kubectl set image deployment/$app main=Not:an:image`, true},
	{"deletes the Secret and pods of", `kubectl delete secret/$app && kubectl delete pods -l app=$app --wait=false`, true},
	{"deletes", `kubectl delete deployment/$app service/$app ingress/$app --ignore-not-found`, true},
	{"deletes the Ingress of", `kubectl delete ingress/$app`, true},
	{"renames the host of", `kubectl patch ingress/$app --type=json -p '[{"op": "replace", "path": "/spec/rules/0/host", "value": "new.example"}]'`, true},
	{"mistypes the selector of", `kubectl set selector service/$app app=typo`, true},
	{"runs a Job for", `kubectl create job $app-$step --image=$image -- true`, false},
	{"adds a node for", `echo '{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "guest"}}' | kubectl create --validate=false -f -`, false},
	{"removes a node for", `kubectl delete node/guest --ignore-not-found`, false},
}

// Neighbour takes the same actions for the same seed.
type Neighbour struct {
	// Shell runs a command on a server.
	Shell func(ctx context.Context, args ...string) (string, error)
	// Image has busybox.
	Image string
	Logf  func(format string, args ...any)

	serving sync.Map
}

func (n *Neighbour) run(ctx context.Context, script, app string, step int) error {
	head := `app=$1 image=$2 step=$3; kubectl() { k3s kubectl -n ` + Namespace + ` "$@"; }; `
	_, err := n.Shell(ctx, "sh", "-ec", head+script, "sh", app, n.Image, fmt.Sprint(step))
	return err
}

// Prepare makes the first applications healthy, and removes the node, which no plan could reach.
func (n *Neighbour) Prepare(ctx context.Context) error {
	err := n.run(ctx, `kubectl get namespace $app || kubectl create namespace $app; kubectl delete node/guest --ignore-not-found`, Namespace, 0)
	for _, app := range applications[:len(applications)-1] {
		if err == nil {
			err = n.run(ctx, deploy+"\nkubectl rollout status deployment/$app --timeout=3m", app, 0)
			n.serving.Store(app, true)
		}
	}
	return err
}

// Act changes the cluster until ctx ends, and returns the number of actions that succeeded. They fail while the API is down.
func (n *Neighbour) Act(ctx context.Context, seed uint64) (done int) {
	random := rand.New(rand.NewPCG(seed, 0))
	for step := 0; ctx.Err() == nil; step++ {
		a, app := actions[random.IntN(len(actions))], applications[random.IntN(len(applications))]
		err := n.run(context.WithoutCancel(ctx), a.script, app, step)
		if err == nil {
			done++
			n.Logf("the neighbour %s %s", a.does, app)
		}
		// A deployment that failed halfway may have undone what broke the route.
		if a.script == deploy || a.breaks && err == nil {
			n.serving.Store(app, !a.breaks)
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
	return done
}

// Serves tells a stand-in for the ingress controller whether the host would respond.
func (n *Neighbour) Serves(host string) bool {
	serves, _ := n.serving.Load(strings.TrimSuffix(host, domain))
	return serves == true
}
