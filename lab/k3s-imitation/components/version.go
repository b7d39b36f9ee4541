package components

import (
	"strings"
	_ "unsafe" // for go:linkname

	"k8s.io/component-base/version"
)

// Upstream lets only the linker set these two.
var (
	//go:linkname linkedVersion k8s.io/component-base/version.gitVersion
	linkedVersion string
	//go:linkname linkedMinor k8s.io/component-base/version.gitMinor
	linkedMinor string
)

// Pretend makes upstream's programs call themselves by the tag, also by one of
// another patch or minor than they were linked for.
func Pretend(tag string) error {
	linkedVersion, _, _ = strings.Cut(tag, "+")
	linkedMinor, _, _ = strings.Cut(strings.TrimPrefix(tag, "v1."), ".")
	return version.SetDynamicVersion(tag)
}
