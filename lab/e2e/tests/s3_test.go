package tests

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

func (x *box) servesS3(store gofakes3.Backend) (stop func()) {
	x.t.Helper()
	l, err := x.n.Listen("127.0.0.1:9000")
	if err != nil {
		x.t.Fatal(err)
	}
	s3 := gofakes3.New(store).Server()
	// Like a key for one bucket, which may create none.
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if exists, _ := store.BucketExists("backups"); exists && r.Method == http.MethodPut && strings.Trim(r.URL.Path, "/") == "backups" {
			http.Error(w, "AccessDenied", http.StatusForbidden)
			return
		}
		s3.ServeHTTP(w, r)
	})}
	go func() { _ = server.Serve(l) }()
	return func() { _ = server.Close() }
}

// TestBackupsInS3: with the manual's commands, Debian's rclone keeps the newest copies in a bucket. That and the key bring the server
// back on an empty disk.
func TestBackupsInS3(t *testing.T) {
	t.Parallel()
	const page = "docs/manual/s3.md"
	u, store, dir := newUnattended(t, labtest.From, lab.Options{}), s3mem.New(), t.TempDir()
	stop := u.servesS3(store)
	u.copies(monitoring(t, "rclone"), "/usr/bin/rclone")
	u.copies(inRepository(t, "extras/backup-to-s3"), "/usr/share/belay/extras/backup-to-s3")
	for _, unit := range []string{"belay-s3.service", "belay-s3.timer"} {
		u.copies(inRepository(t, "extras/"+unit), "/usr/lib/systemd/system/"+unit)
	}
	u.put("/root/.config/rclone/rclone.conf", "[offsite]\ntype = s3\nprovider = Other\nendpoint = http://127.0.0.1:9000\naccess_key_id = a\nsecret_access_key = b\n")
	own := strings.NewReplacer("age1…", onHost(t, dir, "age-keygen -o key; age-keygen -y key"), "=14", "=2", "\n", "\r\n")
	u.put("/etc/belay/s3.conf", own.Replace(blockOf(t, page, "`/etc/belay/s3.conf`")+"RCLONE_RETRIES=1\nRCLONE_LOW_LEVEL_RETRIES=1\n"))
	u.types("rclone mkdir offsite:backups", "echo old | rclone --s3-no-check-bucket rcat offsite:backups/shop/lost-cluster/0.tar.age")
	u.getsJq()
	u.copies("/usr/bin/age", "/usr/bin/age")
	// The timer must not come between the calls of the test.
	u.put("/etc/systemd/system/belay-s3.timer.d/test.conf", "[Timer]\nOnCalendar=\nOnCalendar=2099-01-01\n")
	sends := func(commands string) string {
		u.types("trap 'journalctl -u belay-s3 -n 30' ERR", commands)
		return u.run(0, "report").Report.Run
	}
	sends(blockOf(t, page, "Send the first"))
	second := sends("belay backup; systemctl start belay-s3")
	u.kubectl("create", "secret", "generic", "newest", "-n", "shop", "--from-literal=pin=1")
	third := sends("belay backup; systemctl start belay-s3; systemctl start belay-s3")
	u.before = take(t, u.c)

	fails := func(settings string) {
		t.Helper()
		const read = `set -a; . <(tr -d '\r' </etc/belay/s3.conf)`
		expectWords(t, u.types(read, settings+" /usr/share/belay/extras/backup-to-s3 || echo failed"), "The earlier copies there are kept.\nfailed")
	}
	u.run(0, "backup")
	fails("S3_ENCRYPT_TO=age1mistyped")
	stop()
	fails("")
	lists := func(command string, wanted ...string) {
		t.Helper()
		if got := strings.Fields(u.types(command + " | sort")); !slices.Equal(got, slices.Sorted(slices.Values(wanted))) {
			t.Fatalf("%s gives %v, and not %v", command, got, wanted)
		}
	}

	u.newDisk()
	defer u.servesS3(store)()
	lists("rclone lsf -R --files-only --include '*.age' offsite:backups | xargs basename -s .tar.age", "0", second, third)
	u.types("rclone purge offsite:backups/shop/lost-cluster")
	u.copies(dir+"/key", "/root/key.txt")
	fetch, restore, _ := strings.Cut(blockOf(t, page, "## Restore"), "\nbelay ")
	u.types(fetch)
	u.comesBack(strings.Fields(restore)...)
}
