package hooks

import (
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
)

const secret = "5ec2e7-0000"

// proxmox stands in for the API. A task has its effect only when it is asked the second time, so a hook must wait.
func proxmox(state string, result *atomic.Value) http.Handler {
	var pending atomic.Pointer[func()]
	var asked atomic.Bool
	const task = "UPID:pve1:0001:qmsnapshot:100:belay@pve!hook:"
	type object = map[string]any
	mux := http.NewServeMux()
	on := func(method, path string, answer func(*http.Request) any) {
		mux.HandleFunc(method+" /api2/json/nodes/pve1/"+path, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "PVEAPIToken=belay@pve!hook="+secret {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			check(json.NewEncoder(w).Encode(object{"data": answer(r)}))
		})
	}
	start := func(effect func()) any {
		pending.Store(&effect)
		asked.Store(false)
		return task
	}
	on("GET", "qemu/100/config", func(*http.Request) any {
		return object{"cores": 2, "scsihw": "virtio-scsi-pci", "scsi0": "local-lvm:vm-100-disk-0,size=32G", "ide2": "local:iso/a.iso,media=cdrom"}
	})
	on("GET", "storage/local-lvm/status", func(*http.Request) any { return object{"avail": int64(5000) << 20} })
	on("GET", "qemu/100/snapshot", func(*http.Request) any {
		all := []object{{"name": "current"}}
		for _, entry := range must(os.ReadDir(state)) {
			all = append(all, object{"name": entry.Name(), "description": string(must(os.ReadFile(state+"/"+entry.Name()))) + "\n"})
		}
		return all
	})
	on("POST", "qemu/100/snapshot", func(r *http.Request) any {
		path, description := state+"/"+r.FormValue("snapname"), r.FormValue("description")
		return start(func() { write(path, description) })
	})
	on("DELETE", "qemu/100/snapshot/{name}", func(r *http.Request) any {
		path := state + "/" + r.PathValue("name")
		return start(func() { check(os.Remove(path)) })
	})
	on("GET", "tasks/"+task+"/status", func(*http.Request) any {
		if !asked.Swap(true) {
			return object{"status": "running"}
		}
		if result.Load() == "OK" {
			(*pending.Load())()
		}
		return object{"status": "stopped", "exitstatus": result.Load()}
	})
	return mux
}

func TestProxmox(t *testing.T) {
	dir := t.TempDir()
	m := newMachine(t, "proxmox", dir, "")
	m.state = t.TempDir()
	m.name = func(run string) string { return "belay_" + strings.ReplaceAll(run, "-", "_") }
	var result atomic.Value
	server := httptest.NewTLSServer(proxmox(m.state, &result))
	defer server.Close()
	write(dir+"/ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	check(os.Symlink(must(exec.LookPath("true")), dir+"/bin/sleep"))
	curl := "#!/bin/sh\necho \"$*\" >>" + dir + "/arguments\nexec " + must(exec.LookPath("curl")) + " \"$@\"\n"
	check(os.WriteFile(dir+"/bin/curl", []byte(curl), 0o755))
	m.env = append(m.env, "PATH="+dir+"/bin:"+os.Getenv("PATH"), "PROXMOX_URL="+server.URL, "PROXMOX_NODE=pve1",
		"PROXMOX_VMID=100", "PROXMOX_TOKEN=belay@pve!hook="+secret, "PROXMOX_CA_FILE="+dir+"/ca.pem")

	m.call(false, "certificate", "before", first, "PROXMOX_CA_FILE=")
	m.call(false, "401", "before", first, "PROXMOX_TOKEN=wrong")
	m.call(false, "PROXMOX_NODE is not set", "before", first, "PROXMOX_NODE=")
	m.call(false, "https://", "before", first, "PROXMOX_URL="+strings.Replace(server.URL, "https", "http", 1))
	result.Store("snapshot feature is not available")
	m.call(false, "feature is not available", "before", first)

	result.Store("OK")
	foreign := m.name("2026-01-01-aaaa")
	write(m.state+"/"+foreign, "mine")
	m.lives("qm rollback 100 "+m.name(first)+" && qm start 100", foreign)
	if strings.Contains(string(must(os.ReadFile(dir+"/arguments"))), secret) {
		t.Fatal("the token was on a command line")
	}
}
