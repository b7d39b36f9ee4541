package main

import (
	"os"
	"path/filepath"
)

// chooseIptables repoints the six links that k3s-root's iptables-detect.sh repoints when it first runs.
// That happens on every host without its own iptables, so the lab does it on every node.
func chooseIptables(aux string) error {
	const backend = "xtables-nft-multi"
	for _, name := range []string{"iptables", "iptables-save", "iptables-restore", "ip6tables", "ip6tables-save", "ip6tables-restore"} {
		link := filepath.Join(aux, name)
		if target, _ := os.Readlink(link); target == backend {
			continue
		}
		if err := os.RemoveAll(link); err != nil {
			return err
		}
		if err := os.Symlink(backend, link); err != nil {
			return err
		}
	}
	return nil
}
