package front

import (
	"bytes"
	"compress/gzip"
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"time"
)

// others are the components that list their metrics at a port of their own.
var others = []string{"https://127.0.0.1:10257/metrics", "https://127.0.0.1:10259/metrics"}

// kept is an answer that is not sent yet.
type kept struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (k *kept) Header() http.Header         { return k.header }
func (k *kept) WriteHeader(status int)      { k.status = status }
func (k *kept) Write(b []byte) (int, error) { return k.body.Write(b) }

// metrics answers with the lists of all components, because K3s has them in one
// process with one list. Whoever may not read that of the API server gets none.
func (f *Front) metrics(w http.ResponseWriter, r *http.Request) {
	// Only uncompressed lists can be joined.
	wantsGzip := strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
	r.Header.Set("Accept-Encoding", "identity")
	own := &kept{header: http.Header{}, status: http.StatusOK}
	f.proxy(own, r)
	texts := []string{own.body.String()}
	if own.status == http.StatusOK && strings.HasPrefix(own.header.Get("Content-Type"), "text/plain") {
		for _, address := range others {
			texts = append(texts, f.list(address))
		}
	}
	for name, values := range own.header {
		if name != "Content-Length" {
			w.Header()[name] = values
		}
	}
	var body io.Writer = w
	if wantsGzip {
		w.Header().Set("Content-Encoding", "gzip")
		compressed := gzip.NewWriter(w)
		defer compressed.Close()
		body = compressed
	}
	w.WriteHeader(own.status)
	_, _ = io.WriteString(body, join(texts))
}

// list reads the metrics of one component; none while it does not answer.
func (f *Front) list(address string) string {
	admin, err := tls.LoadX509KeyPair(f.layout.TLS("client-admin.crt"), f.layout.TLS("client-admin.key"))
	if err != nil {
		return ""
	}
	// On loopback nobody else can answer.
	transport := &http.Transport{TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{admin}, InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	answer, err := (&http.Client{Transport: transport, Timeout: 5 * time.Second}).Get(address)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		return ""
	}
	return string(text)
}

// join makes one list of several in Prometheus' text format: each metric has one
// head with the series of all lists below it, and each series stands once.
func join(texts []string) string {
	if len(texts) == 1 {
		return texts[0]
	}
	heads, series, seen := map[string]string{}, map[string][]string{}, map[string]bool{}
	var order []string
	for _, text := range texts {
		metric := ""
		for line := range strings.Lines(text) {
			if rest, is := strings.CutPrefix(line, "# "); is {
				_, rest, _ = strings.Cut(rest, " ")
				metric, _, _ = strings.Cut(rest, " ")
				if _, known := heads[metric]; !known {
					order = append(order, metric)
				}
				if !strings.Contains(heads[metric], line[:len("# HELP")]) {
					heads[metric] += line
				}
				continue
			}
			name, _, _ := strings.Cut(line, " ")
			if end := strings.LastIndexByte(line, '}'); end > 0 {
				name = line[:end]
			}
			if !seen[name] {
				seen[name] = true
				series[metric] = append(series[metric], line)
			}
		}
	}
	var all strings.Builder
	for _, metric := range order {
		all.WriteString(heads[metric])
		all.WriteString(strings.Join(series[metric], ""))
	}
	return all.String()
}
