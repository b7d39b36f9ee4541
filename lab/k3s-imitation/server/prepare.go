package server

import (
	"embed"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"belay.test/dist/agent"
	"belay.test/dist/face/identity"
	"belay.test/dist/release"
)

//go:embed manifests/*.yaml
var manifests embed.FS

// directories are those of a running K3s, with their modes.
func (s *settings) directories() error {
	for _, d := range []struct {
		path string
		mode os.FileMode
	}{
		{s.DataDir, 0o755}, {s.Server(), 0o700}, {s.Server("db"), 0o700}, {s.Server("cred"), 0o700},
		{s.Server("etc"), 0o700}, {s.Server("manifests"), 0o700}, {s.Server("static"), 0o700}, {s.Server("static", "charts"), 0o700},
		{filepath.Dir(s.Kubeconfig), 0o755},
	} {
		if err := os.MkdirAll(d.path, d.mode); err != nil {
			return err
		}
	}
	return nil
}

// issue makes certificates, token and kubeconfigs.
func (s *settings) issue(password string) error {
	if err := s.Issue(time.Now()); err != nil {
		return err
	}
	if err := s.WriteToken(password); err != nil {
		return err
	}
	if err := s.WritePasswd(password); err != nil {
		return err
	}
	if err := s.encryption(); err != nil {
		return err
	}
	if err := s.WriteKubeconfigs(s.apiPort); err != nil {
		return err
	}
	admin := s.Layout
	if s.values.Bool("disable-apiserver") {
		admin.Port = s.apiPort // the balancer's
	}
	if err := admin.WriteAdminKubeconfig(s.kubeMode); err != nil {
		return err
	}
	logrus.Infof("Wrote kubeconfig %s", s.Kubeconfig)
	return nil
}

// stage writes what K3s writes anew at each start: packaged manifests, and the
// agent's configuration.
func (s *settings) stage(r release.Release) error {
	disabled := s.values.List("disable")
	err := fs.WalkDir(manifests, "manifests", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		base := path.Base(name)
		if slices.Contains(disabled, base[:len(base)-len(".yaml")]) {
			return nil
		}
		raw, err := manifests.ReadFile(name)
		if err != nil {
			return err
		}
		return identity.WriteFile(s.Server("manifests", base), raw, 0o600)
	})
	if err != nil {
		return err
	}
	for name, content := range map[string]string{
		s.Server("etc", "egress-selector-config.yaml"): "apiVersion: apiserver.k8s.io/v1beta1\nkind: EgressSelectorConfiguration\n",
		s.Server("etc", "cloud-config.yaml"):           "{\"loadBalancersEnabled\":false,\"nodeEnabled\":true}\n",
	} {
		if err := identity.WriteFile(name, []byte(content), 0o600); err != nil {
			return err
		}
	}
	return agent.Stage(s.Layout, r)
}
