package agent

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	utilnet "k8s.io/apimachinery/pkg/util/net"

	"belay.test/dist/face/identity"
	"belay.test/dist/face/options"
)

type settings struct {
	identity.Layout
	values options.Values
	server *url.URL
	token  string
}

func readSettings(v options.Values) (*settings, error) {
	if os.Getuid() != 0 {
		return nil, errors.New("agent requires additional privilege if not run with --rootless")
	}
	for _, name := range []string{"rootless", "docker", "with-node-id"} {
		if v.Bool(name) {
			return nil, fmt.Errorf("--%s is not in this build of the bench distribution yet", name)
		}
	}
	s := &settings{values: v, token: v.Text("token", "")}
	var err error
	if s.DataDir, err = filepath.Abs(v.Text("data-dir", options.DefaultDataDir())); err != nil {
		return nil, err
	}
	if file := v.Text("token-file", ""); file != "" {
		raw, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		s.token = strings.TrimSpace(string(raw))
	}
	if s.token == "" {
		return nil, errors.New("--token is required")
	}
	if !v.Given("server") {
		return nil, errors.New("--server is required")
	}
	if s.server, err = url.Parse(v.Text("server", "")); err != nil {
		return nil, err
	}
	if s.server.Scheme != "https" {
		return nil, fmt.Errorf("only https:// URLs are supported, invalid scheme: %s", s.server)
	}
	host, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	s.NodeName = strings.ToLower(v.Text("node-name", host))
	if ips := v.List("node-ip"); len(ips) > 0 {
		s.NodeIP = ips[0]
		return s, nil
	}
	ip, err := utilnet.ChooseHostInterface()
	if err != nil {
		return nil, fmt.Errorf("no node-ip given and no default route: %w", err)
	}
	s.NodeIP = ip.String()
	return s, nil
}
