package components

import (
	"context"
	"fmt"
	"path"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	clientset "k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"
)

// Apply makes the objects of a manifest. It knows only kinds whose plural adds an s.
func Apply(ctx context.Context, api *clientset.Clientset, manager, manifest string) error {
	for text := range strings.SplitSeq(manifest, "\n---\n") {
		var object metav1.PartialObjectMetadata
		if err := yaml.Unmarshal([]byte(text), &object); err != nil {
			return err
		}
		at := "/apis/" + object.APIVersion
		if object.APIVersion == "v1" {
			at = "/api/v1"
		}
		if object.Namespace != "" {
			at = path.Join(at, "namespaces", object.Namespace)
		}
		err := api.Discovery().RESTClient().Patch(types.ApplyPatchType).AbsPath(at, strings.ToLower(object.Kind)+"s", object.Name).
			Param("fieldManager", manager).Param("force", "true").Body([]byte(text)).Do(ctx).Error()
		if err != nil {
			return fmt.Errorf("%s %s: %w", object.Kind, object.Name, err)
		}
	}
	return nil
}
