package root

import (
	"context"
	_ "embed"
)

//go:embed kernel.sh
var addKernels string

// EnsureWithKernels is Ensure for a copy of Debian 13 that can boot by itself, and has LVM and an update of its kernel.
func EnsureWithKernels(ctx context.Context, progress func(string)) (string, error) {
	base, err := EnsureDebian13(ctx, progress)
	if err != nil {
		return "", err
	}
	return extend(ctx, base, "kernels", addKernels, progress)
}
