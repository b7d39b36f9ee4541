package options

import (
	"os"
	"path/filepath"
	"strings"
)

// SystemDataDir is root's default data directory.
const SystemDataDir = "/var/lib/rancher/k3s"

// DefaultDataDir is the directory when nobody names one.
func DefaultDataDir() string {
	if home := os.Getenv("HOME"); os.Getuid() != 0 && home != "" {
		return filepath.Join(home, ".rancher", "k3s")
	}
	return SystemDataDir
}

// DataDir finds the directory that the programs are unpacked to, before any
// flag is parsed and for every subcommand: K3S_DATA_DIR, --data-dir or -d, and
// data-dir in the files, where --config does not count. The data may lie elsewhere.
func DataDir(args []string) (string, error) {
	dir := os.Getenv("K3S_DATA_DIR")
	if dir == "" {
		dir = dataDirFlag(args)
	}
	if dir == "" {
		settings, err := readFiles(configFile(nil))
		if err != nil {
			return "", err
		}
		for _, s := range settings {
			if s.key == "data-dir" {
				dir = argument(s.value)
			}
		}
	}
	if dir == "" {
		dir = DefaultDataDir()
	}
	return filepath.Abs(dir)
}

func dataDirFlag(args []string) (dir string) {
	// A single letter means something else to kubectl and its like.
	own := len(args) > 0 && (args[0] == "server" || args[0] == "agent")
	for i, arg := range args {
		name, value, given := strings.Cut(arg, "=")
		if name != "--data-dir" && (!own || name != "-d") {
			continue
		}
		if !given && i+1 < len(args) {
			value = args[i+1]
		}
		dir = value
	}
	return dir
}
