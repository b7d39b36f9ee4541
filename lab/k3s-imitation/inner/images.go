package inner

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/sirupsen/logrus"

	"belay.test/dist/face/images"
	"belay.test/dist/face/options"
)

// imageTool is crictl and ctr, as far as they list, pull and import images.
func imageTool(name string, args []string) int {
	dir, err := options.DataDir(nil)
	if err != nil {
		return complain("%s: %v", name, err)
	}
	store := images.StoreOf(dir)
	words := strings.Join(slices.Concat([]string{name}, args), " ")
	switch {
	case words == "crictl images -o json":
		err = listImages(store)
	case strings.HasPrefix(words, "crictl pull ") && len(args) == 2:
		return pullImage(store, args[1])
	case strings.HasPrefix(words, "ctr -n k8s.io images import "):
		err = importImages(store, args[len(args)-1])
	default:
		return complain("%s: the bench distribution has no containers", name)
	}
	if err != nil {
		return complain("%s: %v", name, err)
	}
	return 0
}

func idOf(name string) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(images.FullName(name))))
}

func listImages(store images.Store) error {
	names, err := store.Names()
	if err != nil {
		return err
	}
	var list []map[string]any
	for _, name := range names {
		list = append(list, map[string]any{
			"id": idOf(name), "repoTags": []string{name}, "repoDigests": []string{}, "size": strconv.FormatUint(images.Size(name), 10),
		})
	}
	return json.NewEncoder(os.Stdout).Encode(map[string]any{"images": list})
}

func pullImage(store images.Store, name string) int {
	registry, _, err := images.ReadRegistry()
	if registry.WantsLogin {
		registry.Refuses = map[string]string{"": "unexpected status from HEAD request: 401 Unauthorized"}
	}
	if err == nil {
		err = registry.Pull(context.Background(), name, store)
	}
	if err != nil {
		logrus.SetFormatter(&logrus.TextFormatter{DisableColors: true, FullTimestamp: true})
		logrus.StandardLogger().Logf(logrus.FatalLevel, "pulling image: %v", err)
		return 1
	}
	fmt.Println("Image is up to date for " + idOf(name))
	return 0
}

func importImages(store images.Store, path string) (err error) {
	file := os.Stdin
	if path != "-" {
		if file, err = os.Open(path); err != nil {
			return err
		}
		defer file.Close()
	}
	names, err := store.Load(file)
	for _, name := range names {
		fmt.Printf("%s\tsaved\n", name)
	}
	return err
}
