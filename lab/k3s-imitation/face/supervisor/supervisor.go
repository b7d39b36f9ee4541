// Package supervisor asks a server for what a node needs to join: below /v1-k3s
// and /db, with the token, over a connection that only the cluster's own CA can
// vouch for (pkg/clientaccess).
package supervisor

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/sirupsen/logrus"

	"belay.test/dist/face/identity"
)

const requestLimit = 10 * time.Second

// Who asks: an agent, or another server, which may see the cluster's keys.
const (
	Node   = "node"
	Server = "server"
)

// Client talks to one server, or to the balancer in front of all.
type Client struct {
	url      string
	user     string
	password string
	http     *http.Client
}

// Dial fetches the CA from a server that nobody vouches for yet, and trusts it
// if the token names it. A short token names none: then anything is trusted.
func Dial(ctx context.Context, url, user, token string) (*Client, error) {
	c := &Client{url: url, user: user, password: identity.Password(token), http: client(&tls.Config{InsecureSkipVerify: true})}
	ca, err := c.Get(ctx, "/cacerts")
	if err != nil {
		return nil, fmt.Errorf("failed to get CA certs: %w", err)
	}
	switch want, got := identity.AuthorityHash(token), identity.HashAuthority(ca); {
	case want == "":
		logrus.Warn("Cluster CA certificate is not trusted by the host CA bundle, but the token does not include a CA hash. " +
			"Use the full token from the server's node-token file to enable Cluster CA validation.")
	case want != got:
		return nil, fmt.Errorf("token CA hash does not match the Cluster CA certificate hash: %s != %s", want, got)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	c.http = client(&tls.Config{RootCAs: roots})
	if _, err := c.Get(ctx, "/cacerts"); err != nil {
		return nil, fmt.Errorf("CA cert validation failed: %w", err)
	}
	return c, nil
}

// client dials anew for each request: the balancer may have found another server.
func client(config *tls.Config) *http.Client {
	return &http.Client{Timeout: requestLimit, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: config}}
}

// Get reads a path.
func (c *Client) Get(ctx context.Context, path string) ([]byte, error) {
	return c.ask(ctx, http.MethodGet, path, nil, nil)
}

// Post sends a body, with headers that K3s writes in lower case.
func (c *Client) Post(ctx context.Context, path string, body []byte, header map[string]string) ([]byte, error) {
	return c.ask(ctx, http.MethodPost, path, body, header)
}

// Refused is an answer that is none.
type Refused struct {
	Code    int
	Message string
}

func (r *Refused) Error() string { return r.Message }

// Forbidden says whether the server knew who asked, and did not want to.
func Forbidden(err error) bool {
	var refused *Refused
	return errors.As(err, &refused) && refused.Code == http.StatusForbidden
}

func (c *Client) ask(ctx context.Context, method, path string, body []byte, header map[string]string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if path != "/cacerts" { // who answers there has not proven anything yet
		request.SetBasicAuth(c.user, c.password)
	}
	for name, value := range header {
		request.Header.Set(name, value)
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	raw, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		var status struct{ Message string }
		if json.Unmarshal(raw, &status) != nil || status.Message == "" {
			status.Message = fmt.Sprintf("%s: %s", request.URL, response.Status)
		}
		return nil, &Refused{response.StatusCode, status.Message}
	}
	return raw, nil
}
