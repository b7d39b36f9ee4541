// Package untranslated keeps each component from unpacking kubectl's translations at its start.
// Go initialises packages in the order of their paths, so this one precedes those that ask for a translation.
package untranslated

import "k8s.io/kubectl/pkg/util/i18n"

func init() {
	// An error means that they are loaded already, which only costs time.
	_ = i18n.SetLoadTranslationsFunc(func() error { return nil })
}
