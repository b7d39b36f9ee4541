package hooks

import (
	"os"
	"path/filepath"
	"testing"
)

// standInOfDnf installs $NEWS, ends with $UPGRADE, and says $RESTART like `needs-restarting -r`.
const standInOfDnf = `#!/bin/sh
case "$*" in
-qa) cat "$STATE/packages" ;;
*upgrade) printf "$NEWS" >> "$STATE/packages"; exit "${UPGRADE:-0}" ;;
*) echo "$RESTART"; exit 1 ;;
esac
`

func TestUpdateWithDnf(t *testing.T) {
	state := t.TempDir()
	write(state+"/packages", "bash-5\n")
	for _, name := range []string{"dnf", "rpm"} {
		check(os.WriteFile(state+"/"+name, []byte(standInOfDnf), 0o755))
	}
	m := &machine{T: t, hook: must(filepath.Abs("../../../hooks/update-dnf")),
		env: []string{"PATH=" + state + ":" + os.Getenv("PATH"), "STATE=" + state, "UPDATE_SIGN=" + state + "/sign"}}
	asks := func() bool { _, err := os.Stat(state + "/sign"); return err == nil }
	m.call(false, "with 'update'", "before", first)
	m.call(false, "dnf failed", "update", first, "UPGRADE=1")
	m.call(true, "No package updates were available", "update", first, "RESTART=No such command: needs-restarting")
	if asks() {
		t.Error("an error of dnf asks for a reboot")
	}
	m.call(true, "Packages updated: 2 (glibc-2 kernel-6)", "update", first, "NEWS=kernel-6\\nglibc-2\\n", "RESTART=Reboot is required to fully utilize these updates.")
	if !asks() {
		t.Error("a new kernel asks for no reboot")
	}
}

// standInOfApt installs $NEWS, and prints $LISTS like `apt-get upgrade`.
const standInOfApt = `#!/bin/sh
case "$*" in
-W*) cat "$STATE/packages" ;;
*--simulate*) printf "Calculating upgrade...\n${LISTS}0 upgraded, 0 newly installed\n" ;;
*upgrade) printf "$NEWS" >> "$STATE/packages" ;;
esac
`

func TestAnUpdateThatAptKeepsBackIsNamed(t *testing.T) {
	state := t.TempDir()
	write(state+"/packages", "ii  bash 5\n")
	for _, name := range []string{"apt-get", "dpkg", "dpkg-query"} {
		check(os.WriteFile(state+"/"+name, []byte(standInOfApt), 0o755))
	}
	m := &machine{T: t, hook: must(filepath.Abs("../../../hooks/update-apt")),
		env: []string{"PATH=" + state + ":" + os.Getenv("PATH"), "STATE=" + state}}
	const unused = `LISTS=The following package was automatically installed and is no longer required:\n  libold\n`
	const kept = unused + `The following packages have been kept back:\n  linux-image-amd64 libc6\n  sudo\n`
	m.call(true, "No package updates were available.", "update", first, unused)
	m.call(true, "No package was updated. apt kept back: linux-image-amd64 libc6 sudo. To", "update", first, kept)
	m.call(true, "Packages updated: 1 (curl). apt kept back: linux-image-amd64", "update", first, kept, `NEWS=ii  curl 8\n`)
}
