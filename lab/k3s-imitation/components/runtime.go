package components

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"k8s.io/client-go/rest"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	apitest "k8s.io/cri-api/pkg/apis/testing"

	"belay.test/dist/face/images"
	"belay.test/dist/face/podnet"
)

// runtimeService is upstream's fake container runtime with the few things that
// a cluster's users notice: pod addresses from the node's range, a log file, an
// image list, and containers that outlive a restart of k3s, as with K3s'
// KillMode=process.
type runtimeService struct {
	*apitest.FakeRuntimeService
	images     *imageService
	containerd string
	state      string // file with the sandboxes and containers; gone after a reboot, like /run

	ask func(context.Context) (string, error) // the Node's podCIDR

	ends   map[string][]string // the command of each container
	tokens map[string]string   // the file of each container's service account token
	api    *rest.Config
	net    *podnet.Network
	onHost map[string]*hostCommand
	// ports are those of each sandbox
	ports map[string][]int32

	mu      sync.Mutex
	podCIDR netip.Prefix
}

func newRuntime(containerd, dir string, store images.Store, api *rest.Config, ask func(context.Context) (string, error)) (*runtimeService, error) {
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return nil, err
	}
	r := &runtimeService{
		FakeRuntimeService: apitest.NewFakeRuntimeService(),
		images:             newImages(store),
		api:                api,
		tokens:             map[string]string{},
		onHost:             map[string]*hostCommand{},
		containerd:         containerd,
		ask:                ask,
		state:              filepath.Join(dir, "bench-state.json"),
		ends:               map[string][]string{},
		net:                podnet.New(),
		ports:              map[string][]int32{},
	}
	ready := func(kind string) *runtimeapi.RuntimeCondition {
		return &runtimeapi.RuntimeCondition{Type: kind, Status: true}
	}
	r.FakeStatus = &runtimeapi.RuntimeStatus{Conditions: []*runtimeapi.RuntimeCondition{
		ready(runtimeapi.RuntimeReady), ready(runtimeapi.NetworkReady),
	}}
	return r, r.load()
}

// Version is what nodeInfo.containerRuntimeVersion shows.
func (r *runtimeService) Version(context.Context, string) (*runtimeapi.VersionResponse, error) {
	return &runtimeapi.VersionResponse{
		Version: "0.1.0", RuntimeName: "containerd", RuntimeVersion: r.containerd, RuntimeApiVersion: "v1",
	}, nil
}

// UpdateRuntimeConfig tells the runtime the pod range of the node.
func (r *runtimeService) UpdateRuntimeConfig(_ context.Context, config *runtimeapi.RuntimeConfig) error {
	return r.setRange(config.GetNetworkConfig().GetPodCidr())
}

// RunPodSandbox gives each pod an address of its own. Like a CNI plugin it
// waits for the node's range, which the controller-manager hands out a moment
// after the node has registered.
func (r *runtimeService) RunPodSandbox(ctx context.Context, config *runtimeapi.PodSandboxConfig, handler string) (string, error) {
	if err := r.waitForRange(ctx); err != nil {
		return "", err
	}
	id, err := r.FakeRuntimeService.RunPodSandbox(ctx, config, handler)
	if err != nil {
		return "", err
	}
	r.Lock()
	ip, ports := r.freeAddress(id).String(), portsOf(config)
	r.Sandboxes[id].Network = &runtimeapi.PodSandboxNetworkStatus{Ip: ip}
	r.ports[id] = ports
	r.Unlock()
	if config.GetLinux().GetSecurityContext().GetNamespaceOptions().GetNetwork() != runtimeapi.NamespaceMode_NODE {
		if err := r.net.Raise(id, ip, ports); err != nil {
			return "", err
		}
	}
	return id, r.save()
}

// portsOf returns the TCP ports that the containers of a pod declare.
func portsOf(config *runtimeapi.PodSandboxConfig) []int32 {
	var ports []int32
	for _, p := range config.GetPortMappings() {
		if p.GetProtocol() == runtimeapi.Protocol_TCP {
			ports = append(ports, p.GetContainerPort())
		}
	}
	return ports
}

// waitForRange asks the API itself: the kubelet looks at its Node only every
// ten seconds and would tell the runtime late.
func (r *runtimeService) waitForRange(ctx context.Context) error {
	limit, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		r.mu.Lock()
		known := r.podCIDR.IsValid()
		r.mu.Unlock()
		if known {
			return nil
		}
		if text, err := r.ask(limit); err == nil && text != "" {
			if err := r.setRange(text); err != nil {
				return err
			}
			continue
		}
		select {
		case <-limit.Done():
			return errors.New("no pod range assigned to the node yet")
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (r *runtimeService) setRange(text string) error {
	prefix, err := netip.ParsePrefix(text)
	if err != nil {
		return err
	}
	r.mu.Lock()
	r.podCIDR = prefix
	r.mu.Unlock()
	return nil
}

// freeAddress: the first three addresses are network, bridge and room.
func (r *runtimeService) freeAddress(self string) netip.Addr {
	r.mu.Lock()
	prefix := r.podCIDR
	r.mu.Unlock()
	taken := map[string]bool{}
	for id, s := range r.Sandboxes {
		if id != self && s.State == runtimeapi.PodSandboxState_SANDBOX_READY {
			taken[s.GetNetwork().GetIp()] = true
		}
	}
	ip := prefix.Masked().Addr().Next().Next()
	for prefix.Contains(ip) && taken[ip.String()] {
		ip = ip.Next()
	}
	return ip
}

// CreateContainer remembers where the log goes.
func (r *runtimeService) CreateContainer(ctx context.Context, sandbox string, config *runtimeapi.ContainerConfig, pod *runtimeapi.PodSandboxConfig) (string, error) {
	id, err := r.FakeRuntimeService.CreateContainer(ctx, sandbox, config, pod)
	if err != nil {
		return "", err
	}
	r.Lock()
	if config.GetLogPath() != "" {
		r.Containers[id].LogPath = filepath.Join(pod.GetLogDirectory(), config.GetLogPath())
	}
	r.ends[id] = config.GetCommand()
	r.tokens[id] = tokenIn(config)
	r.onHost[id] = hostCommandOf(config)
	r.Unlock()
	return id, r.save()
}

// exitCode is how a container ends at once, if its command is `exit CODE`. With
// a version of containerd after it, only that one gives this code, and any other
// gives 0: a program that fails on one release of K3s.
func (r *runtimeService) exitCode(command []string) (code int32, ends bool) {
	if len(command) < 2 || command[0] != "exit" {
		return 0, false
	}
	if len(command) > 2 && command[2] != r.containerd {
		return 0, true
	}
	number, err := strconv.ParseInt(command[1], 10, 32)
	return int32(number), err == nil
}

// StartContainer does what a container's command stands for.
func (r *runtimeService) StartContainer(ctx context.Context, id string) error {
	r.Lock()
	command, token, onHost := r.ends[id], r.tokens[id], r.onHost[id]
	r.Unlock()
	if len(command) == 2 && command[0] == "starts-after" {
		delay, _ := time.ParseDuration(command[1]) // what is no time is none
		time.Sleep(delay)
	}
	if err := r.FakeRuntimeService.StartContainer(ctx, id); err != nil {
		return err
	}
	code, ends := r.exitCode(command)
	err := r.tell(id, code, ends, "")
	if onHost != nil {
		go r.runOnHost(id, onHost)
	}
	if isHelm(command) {
		go r.runHelm(id, token, command[1])
	}
	return err
}

// runHelm goes on beside the kubelet, so that the API shows a running container while Helm works.
func (r *runtimeService) runHelm(id, token, task string) {
	var code int32
	said, err := installChart(r.api, token, task)
	if err != nil {
		code, said = 1, "Error: "+err.Error()
	}
	if err := r.tell(id, code, true, said); err != nil {
		fmt.Fprintln(os.Stderr, "could not record the end of a chart's job:", err)
	}
}

// tell writes the line that `kubectl logs` shows, and ends the container if it is to end.
func (r *runtimeService) tell(id string, code int32, ends bool, said string) (err error) {
	r.Lock()
	if c, ok := r.Containers[id]; ok {
		if c.LogPath != "" {
			err = writeLog(c.LogPath, cmp.Or(said, "started "+c.GetMetadata().GetName()+" (no container: bench distribution)"))
		}
		if ends {
			endContainer(c, code)
		}
	}
	r.Unlock()
	return r.saved(err)
}

func endContainer(c *apitest.FakeContainer, code int32) {
	c.State, c.ExitCode, c.FinishedAt = runtimeapi.ContainerState_CONTAINER_EXITED, code, time.Now().UnixNano()
	c.Reason = "Completed"
	if code != 0 {
		c.Reason = "Error"
	}
}

// writeLog uses CRI's format.
func writeLog(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	line := fmt.Sprintf("%s stdout F %s\n", time.Now().UTC().Format(time.RFC3339Nano), text)
	return os.WriteFile(path, []byte(line), 0o640)
}

// StopContainer, RemoveContainer, StopPodSandbox and RemovePodSandbox only have
// to be remembered.
func (r *runtimeService) StopContainer(ctx context.Context, id string, timeout int64) error {
	return r.saved(r.FakeRuntimeService.StopContainer(ctx, id, timeout))
}

func (r *runtimeService) RemoveContainer(ctx context.Context, id string) error {
	return r.saved(r.FakeRuntimeService.RemoveContainer(ctx, id))
}

func (r *runtimeService) StopPodSandbox(ctx context.Context, id string) error {
	r.net.Drop(id)
	return r.saved(r.FakeRuntimeService.StopPodSandbox(ctx, id))
}

func (r *runtimeService) RemovePodSandbox(ctx context.Context, id string) error {
	return r.saved(r.FakeRuntimeService.RemovePodSandbox(ctx, id))
}

func (r *runtimeService) saved(err error) error {
	if err != nil {
		return err
	}
	return r.save()
}
