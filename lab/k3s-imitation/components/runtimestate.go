package components

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	apitest "k8s.io/cri-api/pkg/apis/testing"

	"belay.test/dist/face/images"
)

// saved form of what the fake runtime holds. The CRI messages know how to be
// JSON; the structs around them do not.
type savedState struct {
	Sandboxes  []savedSandbox   `json:"sandboxes"`
	Containers []savedContainer `json:"containers"`
}

type savedSandbox struct {
	Status  json.RawMessage `json:"status"`
	Handler string          `json:"handler"`
	Ports   []int32         `json:"ports"`
}

type savedContainer struct {
	Status  json.RawMessage `json:"status"`
	Sandbox string          `json:"sandbox"`
	Helm    bool            `json:"helm,omitempty"`
}

func (r *runtimeService) save() error {
	var s savedState
	r.Lock()
	defer r.Unlock()
	for _, sandbox := range r.Sandboxes {
		raw, err := messageJSON(&sandbox.PodSandboxStatus)
		if err != nil {
			return err
		}
		s.Sandboxes = append(s.Sandboxes, savedSandbox{raw, sandbox.RuntimeHandler, r.ports[sandbox.Id]})
	}
	for _, container := range r.Containers {
		raw, err := messageJSON(&container.ContainerStatus)
		if err != nil {
			return err
		}
		s.Containers = append(s.Containers, savedContainer{raw, container.SandboxID, isHelm(r.ends[container.Id])})
	}
	raw, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := os.WriteFile(r.state+".new", raw, 0o600); err != nil {
		return err
	}
	return os.Rename(r.state+".new", r.state)
}

func (r *runtimeService) load() error {
	raw, err := os.ReadFile(r.state)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var s savedState
	if err := json.Unmarshal(raw, &s); err != nil {
		return fmt.Errorf("%s: %w", r.state, err)
	}
	for _, saved := range s.Sandboxes {
		sandbox := &apitest.FakePodSandbox{RuntimeHandler: saved.Handler}
		if err := messageOf(saved.Status, &sandbox.PodSandboxStatus); err != nil {
			return err
		}
		r.Sandboxes[sandbox.Id] = sandbox
		r.ports[sandbox.Id] = saved.Ports
		if sandbox.State == runtimeapi.PodSandboxState_SANDBOX_READY {
			if err := r.net.Raise(sandbox.Id, sandbox.GetNetwork().GetIp(), saved.Ports); err != nil {
				return err
			}
		}
	}
	for _, saved := range s.Containers {
		container := &apitest.FakeContainer{SandboxID: saved.Sandbox}
		if err := messageOf(saved.Status, &container.ContainerStatus); err != nil {
			return err
		}
		if saved.Helm && container.State == runtimeapi.ContainerState_CONTAINER_RUNNING {
			endContainer(container, 1) // its work has ended with the last kubelet
		}
		r.Containers[container.Id] = container
		r.images.add(container.GetImage().GetImage())
	}
	return nil
}

// imageService is upstream's fake with the images of the node's store.
type imageService struct {
	*apitest.FakeImageService
	store images.Store
}

func newImages(store images.Store) *imageService {
	s := &imageService{apitest.NewFakeImageService(), store}
	usage := []*runtimeapi.FilesystemUsage{{
		Timestamp: 1, FsId: &runtimeapi.FilesystemIdentifier{Mountpoint: kubeletRoot},
		UsedBytes: &runtimeapi.UInt64Value{}, InodesUsed: &runtimeapi.UInt64Value{},
	}}
	s.SetFakeFilesystemUsage(usage)
	s.SetFakeContainerFilesystemUsage(usage)
	return s
}

func (s *imageService) add(name string) {
	if name == "" {
		return
	}
	s.Lock()
	defer s.Unlock()
	_, ok := images.Present[name]
	s.Images[name] = sized(images.Size(name), &runtimeapi.Image{
		Id: name, Spec: &runtimeapi.ImageSpec{Image: name}, RepoTags: []string{name}, Pinned: ok,
	})
}

// refresh learns of what crictl and ctr have put into the store.
func (s *imageService) refresh() error {
	names, err := s.store.Names()
	for _, name := range names {
		s.add(name)
	}
	return err
}

func (s *imageService) ListImages(ctx context.Context, filter *runtimeapi.ImageFilter) ([]*runtimeapi.Image, error) {
	if err := s.refresh(); err != nil {
		return nil, err
	}
	return s.FakeImageService.ListImages(ctx, filter)
}

// PullImage asks the node's registry. On a node without one, images are "pulled" at once.
func (s *imageService) PullImage(ctx context.Context, image *runtimeapi.ImageSpec, auth *runtimeapi.AuthConfig, pod *runtimeapi.PodSandboxConfig) (string, error) {
	registry, there, err := images.ReadRegistry()
	if err != nil {
		return "", err
	}
	if !there {
		return s.FakeImageService.PullImage(ctx, image, auth, pod)
	}
	return images.FullName(image.GetImage()), registry.Pull(ctx, image.GetImage(), s.store)
}

// ImageStatus finds an image under the short names that people write, as
// containerd does.
func (s *imageService) ImageStatus(ctx context.Context, image *runtimeapi.ImageSpec, verbose bool) (*runtimeapi.ImageStatusResponse, error) {
	if err := s.refresh(); err != nil {
		return nil, err
	}
	for _, prefix := range []string{"", "docker.io/", "docker.io/library/"} {
		full := &runtimeapi.ImageSpec{Image: prefix + image.GetImage()}
		status, err := s.FakeImageService.ImageStatus(ctx, full, verbose)
		if err != nil || status.GetImage() != nil {
			return status, err
		}
	}
	return &runtimeapi.ImageStatusResponse{}, nil
}
