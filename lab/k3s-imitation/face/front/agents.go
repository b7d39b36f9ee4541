package front

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"path"
	"strings"

	"github.com/sirupsen/logrus"
)

// Core is what the supervisor can do only once the API server answers.
type Core struct {
	// Admit compares a node's password with the one that the cluster knows, or
	// remembers it. ErrRejected says that it is another one.
	Admit func(ctx context.Context, node, password string) error
	// Servers tells where the API is, as clients reach it.
	Servers func(ctx context.Context) ([]string, error)
}

// ErrRejected is for a node that says a wrong password.
var ErrRejected = errors.New("unable to verify password")

// agents answers what a node needs to join (pkg/server/handlers).
func (f *Front) agents(w http.ResponseWriter, r *http.Request) {
	core := f.core.Load()
	switch name := path.Base(r.URL.Path); name {
	case "config":
		// K3s tells its whole configuration; agents of this build look only at whether there is an answer.
		answer(w, map[string]any{"HTTPSPort": f.layout.Port, "SupervisorPort": f.layout.Port})
	case "apiservers":
		servers := []string{}
		if core != nil {
			var err error
			if servers, err = core.Servers(r.Context()); err != nil {
				Status(w, http.StatusInternalServerError, "InternalError", err.Error())
				return
			}
		}
		answer(w, servers)
	case "client-kube-proxy.crt", "client-k3s-controller.crt":
		f.sign(w, r, name, "")
	case "serving-kubelet.crt", "client-kubelet.crt":
		if core == nil {
			Status(w, http.StatusServiceUnavailable, "ServiceUnavailable", "runtime core not ready")
			return
		}
		if node, ok := f.admit(w, r, core); ok {
			f.sign(w, r, name, node)
		}
	default:
		Status(w, http.StatusNotFound, "NotFound", "not found")
	}
}

// admit finds out which node asks: the headers say it, the password proves it,
// and a certificate, if there is one, must not say otherwise.
func (f *Front) admit(w http.ResponseWriter, r *http.Request, core *Core) (string, bool) {
	node, password := strings.ToLower(r.Header.Get("k3s-Node-Name")), r.Header.Get("k3s-Node-Password")
	if node == "" || password == "" {
		Status(w, http.StatusBadRequest, "BadRequest", "node name or password not set")
		return "", false
	}
	if client := f.client(r); client != nil {
		if named, is := strings.CutPrefix(client.Subject.CommonName, "system:node:"); is && named != node {
			Status(w, http.StatusBadRequest, "BadRequest", "header node name does not match auth node name")
			return "", false
		}
	}
	err := core.Admit(r.Context(), node, password)
	if err == nil {
		return node, true
	}
	logrus.Errorf("Sending %s response to %s: %v", r.Proto, r.RemoteAddr, err)
	if errors.Is(err, ErrRejected) {
		Status(w, http.StatusForbidden, "Forbidden", err.Error())
	} else {
		Status(w, http.StatusInternalServerError, "InternalError", err.Error())
	}
	return "", false
}

func (f *Front) sign(w http.ResponseWriter, r *http.Request, file, node string) {
	var addresses []string
	for _, text := range strings.FieldsFunc(r.Header.Get("k3s-Node-IP"), func(c rune) bool { return c == ',' }) {
		if net.ParseIP(text) == nil {
			Status(w, http.StatusInternalServerError, "InternalError", "invalid node IP address "+text)
			return
		}
		addresses = append(addresses, text)
	}
	request, err := io.ReadAll(io.LimitReader(r.Body, 1<<16))
	var signed []byte
	if err == nil {
		signed, err = f.layout.Sign(strings.TrimSuffix(file, ".crt"), node, addresses, request)
	}
	if err != nil {
		Status(w, http.StatusInternalServerError, "InternalError", err.Error())
		return
	}
	w.Header().Set("Content-Type", "text/plain")
	w.Write(signed)
}

func answer(w http.ResponseWriter, what any) {
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(what); err != nil {
		logrus.Errorf("answer: %v", err)
	}
}
