package gap

import (
	"context"
	"strconv"

	"belay.dev/lab/e2e/node"
)

// Fill adds ConfigMaps of so many bytes before base64.
func Fill(ctx context.Context, n *node.Node, objects, bytes int) error {
	const script = `i=0; fill=$(head -c "$2" /dev/urandom | base64 -w0); k() { /usr/local/bin/k3s kubectl "$@"; }
		k create namespace ballast
		while [ $i -lt "$1" ]; do
			to=$((i + 200)); [ $to -le "$1" ] || to=$1
			while [ $i -lt $to ]; do
				printf -- '---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: b%s, namespace: ballast}\ndata: {fill: "%s"}\n' $i "$fill"
				i=$((i + 1))
			done | k create -f - >/dev/null
			i=$to
		done`
	_, err := n.Must(ctx, "sh", "-ec", script, "fill", strconv.Itoa(objects), strconv.Itoa(bytes))
	return err
}
