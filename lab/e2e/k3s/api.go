package k3s

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"belay.dev/lab/e2e/node"
)

const answerLimit = 10 * time.Second

// Get reads one object as `kubectl get --raw` on the node's server would. It starts no process, so it suits a loop that waits.
func Get(ctx context.Context, n *node.Node, path string, object any) error {
	client, host, err := adminClient(n)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, host+path, nil)
	if err != nil {
		return err
	}
	answer, err := client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", path, answer.Status)
	}
	return json.NewDecoder(answer.Body).Decode(object)
}

func adminClient(n *node.Node) (client *http.Client, host string, err error) {
	if n, err = n.Control(); err != nil {
		return nil, "", err
	}
	file, err := n.HostPath(Kubeconfig)
	if err != nil {
		return nil, "", err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, "", err
	}
	config, err := clientcmd.RESTConfigFromKubeConfig(text)
	if err != nil {
		return nil, "", err
	}
	login, err := rest.TLSConfigFor(config)
	dial := func(_ context.Context, _, address string) (net.Conn, error) { return n.Dial(address, answerLimit) }
	transport := &http.Transport{TLSClientConfig: login, DialContext: dial, DisableKeepAlives: true}
	return &http.Client{Transport: transport, Timeout: answerLimit}, config.Host, err
}
