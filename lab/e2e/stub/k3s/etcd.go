package k3s

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/bbolt"
)

const (
	etcdHealth  = "127.0.0.1:2381"
	etcdMember  = 0xabc
	etcdCluster = 0xdef
	etcdName    = "n1-1a2b3c4d"
)

var (
	historyOf = []byte("key")
	metaOf    = []byte("meta")
)

// etcd is a datastore as embedded etcd has it on disk: bbolt's file with the history of keys, and a log that says whose it is.
// Every write is in the file when it is acknowledged, so the log has nothing to add.
type etcd struct {
	db       *bbolt.DB
	revision int64
	versions map[string]uint64
}

// usesEtcd says whether K3s takes etcd, as it does where it was told to or has one already.
func usesEtcd(server string) bool {
	config, _ := os.ReadFile("/etc/rancher/k3s/config.yaml")
	_, err := os.Stat(filepath.Join(server, "db/etcd"))
	return err == nil || strings.Contains(string(config), "cluster-init: true")
}

func openEtcd(server string) (*etcd, error) {
	dir := filepath.Join(server, "db/etcd")
	for _, d := range []string{"member/snap", "member/wal"} {
		if err := os.MkdirAll(filepath.Join(dir, d), 0o700); err != nil {
			return nil, err
		}
	}
	json := fmt.Appendf(nil, `{"id":%d,"peerURLs":["https://127.0.0.1:2380"],"name":%q}`, etcdMember, etcdName)
	for name, text := range map[string][]byte{"name": []byte(etcdName), "config": []byte("name: " + etcdName + "\n"),
		"member/wal/0000000000000000-0000000000000000.wal": beginningOfLog(json)} {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); err == nil {
			continue
		}
		if err := os.WriteFile(path, text, 0o600); err != nil {
			return nil, err
		}
	}
	// etcd never writes the list of free pages either.
	options := &bbolt.Options{Timeout: 5 * time.Second, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType}
	db, err := bbolt.Open(filepath.Join(dir, "member/snap/db"), 0o600, options)
	if err != nil {
		return nil, err
	}
	one := binary.BigEndian.AppendUint64(nil, 1)
	return &etcd{db: db, versions: map[string]uint64{}}, db.Update(func(tx *bbolt.Tx) error {
		for bucket, rows := range map[string]map[string][]byte{"alarm": nil, "key": nil,
			"cluster": {"clusterVersion": []byte("3.6.0")},
			"members": {fmt.Sprintf("%x", etcdMember): json},
			"meta":    {"consistent_index": one, "term": one, "storageVersion": []byte("3.6.0")}} {
			b, err := tx.CreateBucketIfNotExists([]byte(bucket))
			if err != nil {
				return err
			}
			for key, value := range rows {
				if b.Get([]byte(key)) == nil {
					if err := b.Put([]byte(key), value); err != nil {
						return err
					}
				}
			}
		}
		return nil
	})
}

func (e *etcd) rows(each func(revision int64, key string, deleted bool, value []byte) error) error {
	type last struct {
		revision int64
		deleted  bool
		value    []byte
	}
	latest := map[string]last{}
	err := e.db.View(func(tx *bbolt.Tx) error {
		for _, name := range []string{"finishedCompactRev", "scheduledCompactRev"} {
			if raised := tx.Bucket(metaOf).Get([]byte(name)); len(raised) >= 8 {
				e.revision = max(e.revision, int64(binary.BigEndian.Uint64(raised)))
			}
		}
		return tx.Bucket(historyOf).ForEach(func(place, record []byte) error {
			key, version, value := readRecord(record)
			revision := int64(binary.BigEndian.Uint64(place))
			e.revision = max(e.revision, revision)
			if key != "" {
				latest[key] = last{revision, len(place) > 17, append([]byte(nil), value...)}
				e.versions[key] = version
			}
			return nil
		})
	})
	for key, l := range latest {
		if err := each(l.revision, key, l.deleted, l.value); err != nil {
			return err
		}
	}
	return err
}

func (e *etcd) highest() int64 { return e.revision }

func (e *etcd) add(key string, deleted bool, _ int64, value []byte) (int64, error) {
	revision := e.revision + 1
	place := binary.BigEndian.AppendUint64(nil, uint64(revision))
	place = binary.BigEndian.AppendUint64(append(place, '_'), 0)
	record := field(1, []byte(key))
	if deleted {
		place = append(place, 't')
		e.versions[key] = 0
	} else {
		e.versions[key]++
		record = append(record, number(3, uint64(revision))...)
		record = append(record, number(4, e.versions[key])...)
		record = append(record, field(5, value)...)
	}
	err := e.db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(historyOf).Put(place, record) })
	if err == nil {
		e.revision = revision
	}
	return revision, err
}

// serve answers where etcd tells its health in clear; a snapshot is asked for there as well.
func (e *etcd) serve() {
	mux := http.NewServeMux()
	mux.HandleFunc("/health", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"health":"true"}`) })
	mux.HandleFunc("/metrics", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "etcd_server_has_leader 1\n") })
	mux.HandleFunc("/snapshot", func(w http.ResponseWriter, r *http.Request) {
		if err := e.snapshot(r.URL.Query().Get("to")); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	server := &http.Server{Addr: etcdHealth, Handler: mux}
	// The one before may just have ended.
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		if err := server.ListenAndServe(); errors.Is(err, http.ErrServerClosed) {
			return
		}
	}
}

// snapshot writes the file and its hash, under its name when it is whole.
func (e *etcd) snapshot(to string) error {
	f, err := os.OpenFile(to+".part", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	hash := sha256.New()
	if err := e.db.View(func(tx *bbolt.Tx) error { _, err := tx.WriteTo(io.MultiWriter(f, hash)); return err }); err != nil {
		return err
	}
	if _, err := f.Write(hash.Sum(nil)); err != nil {
		return err
	}
	return os.Rename(to+".part", to)
}

// etcdSnapshot is `k3s etcd-snapshot save` and `delete`.
func etcdSnapshot(args []string) error {
	var dir, name string
	var words []string
	for i := 0; i < len(args); i++ {
		switch option, value, _ := strings.Cut(args[i], "="); {
		case option == "--etcd-snapshot-dir":
			dir = value
		case option == "--name" && i+1 < len(args):
			i++
			name = args[i]
		case !strings.HasPrefix(option, "-"):
			words = append(words, option)
		}
	}
	switch {
	case len(words) == 1 && words[0] == "save":
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		to := filepath.Join(dir, fmt.Sprintf("%s-%s-%d", name, node, time.Now().Unix()))
		answer, err := http.Get("http://" + etcdHealth + "/snapshot?to=" + to)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return errors.New(answer.Status)
		}
		return nil
	case len(words) == 2 && words[0] == "delete":
		return os.Remove(filepath.Join(dir, filepath.Base(words[1])))
	}
	return fmt.Errorf("etcd-snapshot %q is not known here", words)
}
