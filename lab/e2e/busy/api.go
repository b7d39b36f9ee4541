package busy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/node"
)

const (
	namespace  = "busy"
	configMaps = "/api/v1/namespaces/" + namespace + "/configmaps"
	secrets    = "/api/v1/namespaces/" + namespace + "/secrets"
	events     = "/api/v1/namespaces/" + namespace + "/events"
)

var errExists = errors.New("it exists already")

// api is that of one server.
type api struct {
	host   string
	client *http.Client
}

type object struct {
	Metadata metadata `json:"metadata"`
	Data     any      `json:"data,omitempty"`
}

type metadata struct {
	Name         string `json:"name,omitempty"`
	GenerateName string `json:"generateName,omitempty"`
}

func connect(ctx context.Context, n *node.Node) (api, error) {
	kubeconfig, err := k3s.AdminConfig(ctx, n)
	if err != nil {
		return api{}, err
	}
	config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		return api{}, err
	}
	tls, err := rest.TLSConfigFor(config)
	transport := &http.Transport{TLSClientConfig: tls, MaxIdleConnsPerHost: writers}
	return api{config.Host, &http.Client{Transport: transport, Timeout: time.Minute}}, err
}

// write asks only for the metadata back, which spares the server half of the work.
func (a api) write(ctx context.Context, method, path string, o object) error {
	body, err := json.Marshal(o)
	if err == nil {
		_, err = a.send(ctx, method, path, "PartialObjectMetadata", body)
	}
	return err
}

// ensure makes an object unless an earlier run has.
func (a api) ensure(ctx context.Context, path, name string) error {
	if err := a.write(ctx, http.MethodPost, path, object{Metadata: metadata{Name: name}}); !errors.Is(err, errExists) {
		return err
	}
	return nil
}

func (a api) names(ctx context.Context, path string) (map[string]bool, error) {
	var list struct{ Items []object }
	answer, err := a.send(ctx, http.MethodGet, path, "PartialObjectMetadataList", nil)
	if err == nil {
		err = json.Unmarshal(answer, &list)
	}
	names := map[string]bool{}
	for _, o := range list.Items {
		names[o.Metadata.Name] = true
	}
	return names, err
}

func (a api) send(ctx context.Context, method, path, answerAs string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, a.host+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Accept", "application/json;g=meta.k8s.io;v=v1;as="+answerAs)
	response, err := a.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	switch {
	case response.StatusCode == http.StatusConflict:
		return nil, errExists
	case response.StatusCode >= 300:
		return nil, fmt.Errorf("%s %s: %s: %.300s", method, path, response.Status, answer)
	}
	return answer, err
}
