// Package layout names where a server may have its datastore: in its data
// directory, or in one of three ways on another disk. The lab's nodes and the
// worlds of the crash tests have that disk at /srv.
package layout

import "fmt"

// Layout is one of them.
type Layout string

// All but Plain are what people do to spare an SD card.
const (
	Plain    Layout = ""         // server/db, as K3s makes it
	Linked   Layout = "linked"   // server/db is a link to Directory
	Mounted  Layout = "mounted"  // server/db is where the whole disk is mounted, by fstab
	Endpoint Layout = "endpoint" // datastore-endpoint names File
)

const (
	// Disk is where the other disk is mounted.
	Disk = "/srv"
	// Directory is what a link leads to.
	Directory = Disk + "/k3s-db"
	// File is the database that an endpoint names.
	File = Disk + "/sqlite/k3s.db"
)

// Parse reads the name of one, as flags have it.
func Parse(name string) (Layout, error) {
	switch l := Layout(name); l {
	case Plain, Linked, Mounted, Endpoint:
		return l, nil
	case "plain":
		return Plain, nil
	default:
		return Plain, fmt.Errorf("%q is no layout: plain, linked, mounted or endpoint", name)
	}
}

// Config is what config.yaml says for it. The parameters are those that kine
// has for its own file.
func (l Layout) Config() []string {
	if l == Endpoint {
		return []string{`datastore-endpoint: "sqlite://` + File + `?_journal=WAL&cache=shared&_busy_timeout=30000&_txlock=immediate"`}
	}
	return nil
}

// Mount is the line of fstab for it, of a server/db.
func (l Layout) Mount(db string) string {
	if l == Mounted {
		return Disk + " " + db + " none bind 0 0\n"
	}
	return ""
}
