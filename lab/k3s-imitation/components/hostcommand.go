package components

import (
	"fmt"
	"os"
	"os/exec"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// hostCommand is that of a privileged container which mounts the node's root. It really runs, with the node's programs.
type hostCommand struct {
	words         []string
	root, message string // paths in the container
}

func hostCommandOf(config *runtimeapi.ContainerConfig) *hostCommand {
	for _, mount := range config.GetMounts() {
		if mount.GetHostPath() == "/" && config.GetLinux().GetSecurityContext().GetPrivileged() && len(config.GetCommand()) > 0 {
			message := config.GetAnnotations()["io.kubernetes.container.terminationMessagePath"]
			return &hostCommand{config.GetCommand(), mount.GetContainerPath(), message}
		}
	}
	return nil
}

func (r *runtimeService) runOnHost(id string, command *hostCommand) {
	const mounted = `mkdir -p "$0"; mount --rbind / "$0"; exec "$@"`
	process := exec.Command("unshare", append([]string{"--mount", "sh", "-ec", mounted, command.root}, command.words...)...)
	// The exit code tells of a failure, and a container need not leave a message.
	log, _ := process.CombinedOutput()
	message, _ := os.ReadFile(command.message)
	_ = os.Remove(command.message)
	r.Lock()
	if c, ok := r.Containers[id]; ok {
		c.Message = string(message)
	}
	r.Unlock()
	if err := r.tell(id, int32(process.ProcessState.ExitCode()), true, string(log)); err != nil {
		fmt.Fprintln(os.Stderr, "could not record the end of a container:", err)
	}
}
