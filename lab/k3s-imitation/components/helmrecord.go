package components

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"

	"belay.test/dist/face/addons"
)

// helmRecord is one revision of a release, as Helm stores it in a Secret.
type helmRecord struct {
	Name      string        `json:"name"`
	Namespace string        `json:"namespace"`
	Revision  int           `json:"version"`
	Info      helmResult    `json:"info"`
	Chart     addons.Chart  `json:"chart"`
	Config    addons.Values `json:"config"`
}

type helmResult struct {
	Status      string `json:"status"`
	Description string `json:"description"`
}

func helmRecords(ctx context.Context, secrets typed.SecretInterface, name string) ([]helmRecord, error) {
	list, err := secrets.List(ctx, metav1.ListOptions{LabelSelector: "owner=helm,name=" + name})
	if err != nil {
		return nil, err
	}
	records := make([]helmRecord, len(list.Items))
	for i, secret := range list.Items {
		text, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(secret.Data["release"])))
		if err != nil {
			return nil, err
		}
		if err := json.NewDecoder(text).Decode(&records[i]); err != nil {
			return nil, err
		}
	}
	return records, nil
}

func isDeployed(ctx context.Context, secrets typed.SecretInterface, name, version string) (bool, error) {
	records, err := helmRecords(ctx, secrets, name)
	return slices.ContainsFunc(records, func(r helmRecord) bool { return r.Info.Status == "deployed" && r.Chart.Metadata.Version == version }), err
}

func (r helmRecord) secret() (*corev1.Secret, error) {
	var packed bytes.Buffer
	compressed := gzip.NewWriter(&packed)
	err := errors.Join(json.NewEncoder(compressed).Encode(r), compressed.Close())
	revision := strconv.Itoa(r.Revision)
	return &corev1.Secret{
		Type: "helm.sh/release.v1",
		ObjectMeta: metav1.ObjectMeta{
			Name:   "sh.helm.release.v1." + r.Name + ".v" + revision,
			Labels: map[string]string{"owner": "helm", "name": r.Name, "version": revision, "status": r.Info.Status},
		},
		Data: map[string][]byte{"release": base64.StdEncoding.AppendEncode(nil, packed.Bytes())},
	}, err
}

// add stores it as the next revision. Only one that is deployed supersedes the one before.
func (r helmRecord) add(ctx context.Context, secrets typed.SecretInterface) error {
	earlier, err := helmRecords(ctx, secrets, r.Name)
	if err != nil {
		return err
	}
	r.Revision = len(earlier) + 1
	secret, err := r.secret()
	if err != nil {
		return err
	}
	if _, err := secrets.Create(ctx, secret, metav1.CreateOptions{FieldManager: "helm"}); err != nil || r.Info.Status != "deployed" {
		return err
	}
	for _, old := range earlier {
		if old.Info.Status != "deployed" {
			continue
		}
		old.Info.Status = "superseded"
		if secret, err = old.secret(); err != nil {
			return err
		}
		if _, err := secrets.Update(ctx, secret, metav1.UpdateOptions{FieldManager: "helm"}); err != nil {
			return err
		}
	}
	return nil
}
