package server

import (
	"context"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"belay.test/dist/agent"
	"belay.test/dist/components"
	"belay.test/dist/face/addons"
	"belay.test/dist/face/identity"
)

// deployAfter is the time from READY until the manifests are applied. Whoever
// looks at once still sees the old add-ons, as on K3s.
const deployAfter = 3 * time.Second

// addOns stages this release's add-ons, if the node is to have any. Then it goes
// on beside the server: it applies them, and runs the Helm controller.
func (v *server) addOns(ctx context.Context) error {
	settings, err := addons.Read()
	if settings == nil {
		return err
	}
	files, err := settings.Files(v.release.Tag, v.values.List("disable"))
	if err != nil {
		return err
	}
	helm := !v.values.Bool("disable-helm-controller")
	var manifests []string
	if helm {
		manifests = append(manifests, addons.Definitions)
	}
	for name, content := range files {
		if err := identity.WriteFile(v.Server(name), []byte(content), 0o600); err != nil {
			return err
		}
		if strings.HasPrefix(name, "manifests/") {
			manifests = append(manifests, content)
		}
	}
	api, err := agent.Dial(v.Cred("supervisor.kubeconfig"))
	if err != nil {
		return err
	}
	go func() {
		pause(ctx, deployAfter)
		for _, manifest := range manifests {
			for ctx.Err() == nil {
				err := components.Apply(ctx, api, "deploy@"+v.NodeName, manifest)
				if err == nil {
					break
				}
				logrus.Infof("Waiting to apply a manifest: %v", err)
				pause(ctx, time.Second)
			}
		}
		if helm {
			helmController{api, v.NodeName, v.storage.isShared, addons.JobImage(v.release.Tag), map[string]bool{}}.run(ctx)
		}
	}()
	return nil
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
