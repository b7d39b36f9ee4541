// Configurations as people write them, with the flags that K3s makes of them:
//
//	configurations -count 10000 -seed 1 > FILE
//
// One JSON object a line. Belay's reader is held to it (core/config/tests).
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"

	"belay.test/dist/face/options"
)

// configuration is the texts of config.yaml and its drop-ins, and their flags.
type configuration struct {
	Files []string `json:"files"`
	// Null where K3s does not start.
	Flags []string `json:"flags"`
}

func main() {
	count := flag.Int("count", 10000, "how many")
	seed := flag.Uint64("seed", 1, "which ones")
	flag.Parse()
	out := bufio.NewWriter(os.Stdout)
	encoder := json.NewEncoder(out)
	for i := range *count {
		w := writer{rand.New(rand.NewPCG(*seed, uint64(i)))}
		c := configuration{}
		for range 1 + w.IntN(3) {
			c.Files = append(c.Files, w.file())
		}
		if flags, err := options.Flags(c.Files...); err == nil {
			c.Flags = append([]string{}, flags...)
		}
		if err := encoder.Encode(c); err != nil {
			log.Fatal(err)
		}
	}
	if err := out.Flush(); err != nil {
		log.Fatal(err)
	}
}

var (
	keys = strings.Fields(`disable kubelet-arg kube-apiserver-arg node-label node-ip node-name token tls-san selinux
		docker cluster-init write-kubeconfig-mode data-dir flannel-backend etcd-snapshot-retention t i d no 12 1.0`)
	words = strings.Fields(`traefik servicelb n1 10.42.0.0/16 192.0.2.7 fe80::1 2001:db8::7 shop.example v=2 max-pods=200
		eviction-hard=nodefs.available<1%,imagefs.available<1% feature-gates=A=true,B=false https://shop.example:6443 K10ab::server:x
		/srv/k3s ~ null Null yes no on off y n Y True FALSE true false 0 7 0640 0644 0o640 0755 0012345 089 1_000 0x1F 0b11 -5 +7
		1.20 1.0 5. .5 1e3 1e6 12345678.9 1e21 0.00001 2026-12-21 2026-12-21T10:00:00Z 12:30 190:20:30 .inf - -- . = 1.2.3 08 +1e2 -0
		99999999999999999999 18446744073709551615 0xZZ 1__0 +-1 e5 1e 0b2 =a <<`)
	cron = []string{"0 */6 * * *", "a b", " a ", "it's", "küche", "a\tb", "x # y", "a: b", "#a", "@hourly", "%x", "*"}
)

type writer struct{ *rand.Rand }

func pick[T any](w writer, from []T) T { return from[w.IntN(len(from))] }

func (w writer) one(in int) bool { return w.IntN(in) == 0 }

func (w writer) file() string {
	var lines []string
	if w.one(5) {
		lines = append(lines, "---")
	}
	for i := range w.IntN(7) {
		if w.one(6) {
			lines = append(lines, pick(w, []string{"", "# ours", "  # ours", "   "}))
		}
		lines = append(lines, w.entry(i))
	}
	if w.one(12) {
		lines = append(lines, "---", "disable: other")
	}
	end := "\n"
	if w.one(6) {
		end = "\r\n"
	}
	text := strings.Join(lines, "\n")
	if !w.one(4) {
		text += "\n"
	}
	return strings.ReplaceAll(text, "\n", end)
}

func (w writer) entry(number int) string {
	key := pick(w, keys)
	switch w.IntN(12) {
	case 0, 1:
		key += "+"
	case 2:
		key += "=" + pick(w, []string{"v", "max-pods", "a=b"})
	case 3:
		key = `"` + key + `"`
	}
	value := ""
	switch w.IntN(10) {
	case 0, 1:
		all := make([]string, w.IntN(4))
		for i := range all {
			all[i] = w.inFlow()
		}
		value = " [" + strings.Join(all, ", ") + "]"
	case 2, 3:
		indent := pick(w, []string{"", "  ", "    "})
		for range 1 + w.IntN(3) {
			value += "\n" + indent + "- " + w.scalar()
		}
	case 4:
		value = pick(w, []string{"", " {a: 1, b: [x, ~]}", " |\n  one\n  two", " >-\n  one\n  two", "\n  max-pods: 0110",
			" [[a, b], {c: no}]", "\n  - max-pods: 110", " !!str 0640", " ! 0640", " !!int 5", " !!float 5", " !!bool nope"})
	case 5:
		value = fmt.Sprintf(" &a%d %s", number, w.scalar())
		if number > 0 && w.one(2) {
			value = fmt.Sprintf(" *a%d", w.IntN(number))
		}
	default:
		value = " " + w.scalar()
	}
	return key + ":" + value
}

func (w writer) scalar() string {
	text := pick(w, words)
	if w.one(8) {
		text = pick(w, cron)
	}
	switch w.IntN(8) {
	case 0:
		return `"` + text + `"`
	case 1:
		return "'" + strings.ReplaceAll(text, "'", "''") + "'"
	case 2:
		return text + "  # why"
	}
	return text
}

// inFlow quotes what would end an element.
func (w writer) inFlow() string {
	text := pick(w, words)
	if strings.ContainsAny(text, ",:") || text == "-" || w.one(3) {
		return `"` + text + `"`
	}
	return text
}
