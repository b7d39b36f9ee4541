package release

import (
	"os"
	"path/filepath"
	"strings"

	"belay.dev/lab/e2e/image"
)

// Files that K3s publishes beside its binary.
const (
	ImageList = "k3s-images.txt"
	Airgap    = "k3s-airgap-images-amd64.tar"
)

// The repositories of the add-ons.
const (
	CoreDNS = "docker.io/rancher/mirrored-coredns-coredns"
	Traefik = "docker.io/rancher/mirrored-library-traefik"
	HelmJob = "docker.io/rancher/klipper-helm"
	// Unused is in every list, and no cluster of the lab runs it.
	Unused = "docker.io/rancher/mirrored-metrics-server"
)

// Image is the one that a release of the lab has in a repository (lab/k3s-imitation/face/addons).
func Image(repository, tag string) string {
	return repository + ":" + strings.Replace(strings.TrimPrefix(tag, "v"), "+", "-", 1)
}

// ImagesOf are those in the list of one of the lab's releases.
func ImagesOf(tag string) []string {
	return []string{Image(HelmJob, tag), Image(CoreDNS, tag), Image(Traefik, tag), Image(Unused, tag), "docker.io/rancher/mirrored-pause:3.6"}
}

// Listed is the image of a repository in a tag's list, or empty.
func (d Dir) Listed(tag, repository string) string {
	list, _ := os.ReadFile(filepath.Join(d.Folder(tag), ImageList)) // no list, no image
	for _, name := range strings.Fields(string(list)) {
		if strings.HasPrefix(name, repository+":") {
			return name
		}
	}
	return ""
}

// WithLists gives out some of the lab's releases, each with its list of images.
func (d Dir) WithLists(out Dir, tags ...string) error {
	for _, tag := range tags {
		binary, err := d.Binary(tag)
		if err != nil {
			return err
		}
		if err := os.MkdirAll(out.Folder(tag), 0o755); err != nil {
			return err
		}
		if err := linkOrCopy(binary, filepath.Join(out.Folder(tag), "k3s")); err != nil {
			return err
		}
		list := strings.Join(ImagesOf(tag), "\n") + "\n"
		if err := os.WriteFile(filepath.Join(out.Folder(tag), ImageList), []byte(list), 0o644); err != nil {
			return err
		}
		if err := out.WriteSums(tag); err != nil {
			return err
		}
	}
	return nil
}

func linkOrCopy(from, to string) error {
	if os.Link(from, to) == nil {
		return nil
	}
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, content, 0o755)
}

// WriteAirgap puts the archive of the release `of` into the folder of a tag. It leaves the checksums as they are.
func (d Dir) WriteAirgap(tag, of string) error {
	archive, err := image.Named(ImagesOf(of), "data", []byte(of))
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(d.Folder(tag), Airgap), archive, 0o644)
}
