// Command service stands for kube-proxy's rules and the pods behind the Service
// kube-dns: 10.43.0.10 answers while the API last said that a pod is ready. It
// is a unit of its own, so it goes on while K3s is stopped.
//
// The lab builds it from this one file: it may need only Go's own packages.
package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"time"
)

const (
	address = "10.43.0.10"
	agent   = "/var/lib/rancher/k3s/agent/"
	slices  = "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices?labelSelector=kubernetes.io/service-name%3Dkube-dns"
)

// open are the sockets of the address. Without them the kernel refuses, as kube-proxy's rule does.
var open []io.Closer

// The only argument is the URL of the API.
func main() {
	for last := ""; ; time.Sleep(250 * time.Millisecond) {
		if err := follow(os.Args[1]); err.Error() != last {
			last = err.Error()
			log.Print(last)
		}
	}
}

// follow returns when the API does not answer any more.
func follow(api string) error {
	client, err := asKubeProxy()
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	for {
		var list struct {
			Metadata struct{ ResourceVersion string }
			Items    []struct {
				Endpoints []struct{ Conditions struct{ Ready bool } }
			}
		}
		if err := first(client, api+slices, &list); err != nil {
			return err
		}
		ready := false
		for _, slice := range list.Items {
			for _, endpoint := range slice.Endpoints {
				ready = ready || endpoint.Conditions.Ready
			}
		}
		if err := serve(ready); err != nil {
			log.Fatal(err)
		}
		var change struct{}
		if err := first(client, api+slices+"&watch=true&resourceVersion="+list.Metadata.ResourceVersion, &change); err != nil {
			return err
		}
	}
}

func asKubeProxy() (*http.Client, error) {
	own, err := tls.LoadX509KeyPair(agent+"client-kube-proxy.crt", agent+"client-kube-proxy.key")
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(agent + "server-ca.crt")
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{own}}}
	return &http.Client{Transport: transport, Timeout: 30 * time.Second}, nil
}

// first reads the first JSON value of an answer.
func first(client *http.Client, url string, into any) error {
	response, err := client.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return json.NewDecoder(response.Body).Decode(into)
}

func serve(ready bool) error {
	if ready == (open != nil) {
		return nil
	}
	log.Printf("a pod is ready: %t", ready)
	if !ready {
		for _, socket := range open {
			_ = socket.Close()
		}
		open = nil
		return nil
	}
	udp, err := net.ListenPacket("udp", address+":53")
	if err != nil {
		return err
	}
	open = append(open, udp)
	go answer(udp)
	for _, port := range []string{":53", ":9153"} {
		tcp, err := net.Listen("tcp", address+port)
		if err != nil {
			return err
		}
		open = append(open, tcp)
		go func() {
			for c, err := tcp.Accept(); err == nil; c, err = tcp.Accept() {
				_ = c.Close()
			}
		}()
	}
	return nil
}

// answer gives every name the address of the Service kubernetes.
func answer(udp net.PacketConn) {
	const header = 12
	for buffer := make([]byte, 1500); ; {
		n, from, err := udp.ReadFrom(buffer)
		if err != nil {
			return
		}
		if n < header {
			continue
		}
		name, rest, _ := bytes.Cut(buffer[header:n], []byte{0})
		if len(rest) < 4 {
			continue
		}
		reply := []byte{buffer[0], buffer[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}
		reply = append(reply, buffer[header:header+len(name)+5]...)
		if rest[0] == 0 && rest[1] == 1 { // type A
			reply[7] = 1
			reply = append(reply, 0xc0, header, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, 10, 43, 0, 1)
		}
		_, _ = udp.WriteTo(reply, from) // the client has gone
	}
}
