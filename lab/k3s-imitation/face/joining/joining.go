// Package joining decides how a server becomes a member of an etcd that is there
// (pkg/etcd, join).
package joining

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// Member of etcd, as another server's /db/info tells it. One that has never
// started has no name.
type Member struct {
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
	IsLearner  bool     `json:"isLearner"`
}

// Members reads an answer of /db/info.
func Members(info []byte) ([]Member, error) {
	var known struct{ Members []Member }
	if err := json.Unmarshal(info, &known); err != nil {
		return nil, fmt.Errorf("members of the cluster: %w", err)
	}
	return known.Members, nil
}

// Server is one that wants to join.
type Server struct{ Member, Node, PeerURL string }

// Among lists the members as etcd wants them, and says whether this server is one
// already: by its address as long as it has never started.
func (s Server) Among(members []Member) (cluster []string, added bool, err error) {
	own, err := url.Parse(s.PeerURL)
	if err != nil {
		return nil, false, err
	}
	for _, m := range members {
		name := m.Name
		for _, peer := range m.PeerURLs {
			at, err := url.Parse(peer)
			if err != nil {
				return nil, false, err
			}
			if at.Hostname() == own.Hostname() && (name == "" || name == s.Member) {
				name, added = s.Member, true
			}
			cluster = append(cluster, name+"="+peer)
		}
		if end := strings.LastIndex(name, "-"); name != s.Member && end > 1 && name[:end] == s.Node {
			return nil, false, errors.New("duplicate node name found, please use a unique name for this node")
		}
	}
	return cluster, added, nil
}
