package hooks

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

const editsKeys = "../../../edge/operations/src/enrolment/authorized-keys.sh"

// killer stands before a program. It kills the whole script at the chosen one of the moments before and after each call.
const killer = `#!/bin/sh
PATH=/usr/bin:/bin
moment() { echo >>"$MOMENTS"; [ "$(wc -l <"$MOMENTS")" -lt "$KILL_AT" ] || kill -9 0; }
case $* in -n* | *%h* | *port*) exec "${0##*/}" "$@" ;; esac
moment; "${0##*/}" "$@"; code=$?; moment; exit $code
`

// TestAuthorizedKeysSurviveKills: after a kill at any point of the enrolment's script, the file is as before or as after.
func TestAuthorizedKeysSurviveKills(t *testing.T) {
	key := "AAAA+/" + strings.Repeat("k", 62)
	line := `restrict,from="192.0.2.1" ssh-ed25519 ` + key + " belay@n1"
	for name, old := range map[string]string{"odd": "# caf\xe9\r\n\nssh-rsa BBBB anna", "linked": "ssh-rsa BBBB\n", "empty": "", "absent": ""} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			file := dir + "/keys/root"
			write(dir+"/bin/sshd", "#!/bin/sh\necho authorizedkeysfile "+dir+"/keys/%u\n")
			for _, program := range strings.Fields("sshd cp sed sync mv rm") {
				if program != "sshd" {
					write(dir+"/bin/"+program, killer)
				}
				check(os.Chmod(dir+"/bin/"+program, 0o755))
			}
			if name != "absent" {
				write(file, old)
				check(os.Chmod(file, 0o640))
				check(os.Chown(file, 12, 34))
			}
			if name == "linked" {
				check(os.Rename(file, dir+"/keys/shared"))
				check(os.Symlink("shared", file))
			}
			ends := func(task string, killAt int) bool {
				write(dir+"/moments", "")
				script := exec.Command("sh", editsKeys, task, key, "192.0.2.1", line)
				script.Env = []string{"PATH=" + dir + "/bin", "MOMENTS=" + dir + "/moments", fmt.Sprint("KILL_AT=", killAt)}
				script.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
				said, err := script.CombinedOutput()
				if script.ProcessState.ExitCode() > 0 {
					t.Fatalf("%s: %s", task, said)
				}
				return err == nil
			}
			const never = 1000
			without := describe(file)
			ends("add", never)
			with := describe(file)
			if text := string(must(os.ReadFile(file))); !strings.HasPrefix(text, line) || name != "absent" && with != line+"\n"+without {
				t.Fatalf("the file was %q, and is %q", without, with)
			}
			for _, task := range []string{"remove", "add"} {
				for at, hasEnded := 1, false; !hasEnded; at++ {
					if task == "remove" {
						ends("add", never)
					}
					if hasEnded = ends(task, at); hasEnded && at < 10 {
						t.Fatalf("%s has only %d moments", task, at)
					}
					if now := describe(file); now != with && now != without {
						t.Fatalf("a kill at moment %d of %s leaves %q", at, task, now)
					}
					ends("remove", never)
					if names := fmt.Sprint(must(os.ReadDir(dir + "/keys"))); describe(file) != without || strings.Contains(names, "belay") {
						t.Fatalf("after moment %d of %s, the removal leaves %q in %s", at, task, describe(file), names)
					}
				}
			}
		})
	}
}

// TestWhereSSHListens: the script reports the addresses of an enabled socket unit that listens, and else those of sshd.
func TestWhereSSHListens(t *testing.T) {
	listener := must(net.Listen("tcp4", "127.0.0.1:0"))
	defer listener.Close()
	port := fmt.Sprint(listener.Addr().(*net.TCPAddr).Port)
	for _, c := range []struct{ own, socket, want string }{
		{"127.0.0.1:22 192.0.2.7:23", "", "listen 192.0.2.7:23\n"},
		{"127.0.0.1:22", "", "forbids ListenAddress 127.0.0.1:22\n"},
		{"0.0.0.0:22", port, "listen [::]:" + port + "\n"},
		{"0.0.0.0:22", "192.0.2.7:" + port, "listen 192.0.2.7:" + port + "\n"},
		{"0.0.0.0:22", "1", "listen 0.0.0.0:22\n"},
	} {
		dir := t.TempDir()
		write(dir+"/bin/sshd", "#!/bin/sh\necho authorizedkeysfile "+dir+"/keys/%u\nprintf 'listenaddress %s\\n' "+c.own+"\n")
		check(os.Chmod(dir+"/bin/sshd", 0o755))
		write(dir+"/systemd/system/ssh.socket", "[Socket]\nListenStream=198.51.100.7:"+port)
		if c.socket != "" {
			write(dir+"/systemd/system/ssh.socket.d/port.conf", "[Socket]\nListenStream=\nListenStream = "+c.socket)
			write(dir+"/systemd/system/sockets.target.wants/ssh.socket", "")
		}
		inside := `mount --bind "$0/systemd" /etc/systemd; PATH=$0/bin:$PATH exec sh "$@"`
		said, _ := exec.Command("unshare", "--mount", "sh", "-ec", inside, dir, editsKeys, "add", strings.Repeat("k", 68), "192.0.2.1", "line").CombinedOutput()
		if strings.TrimSuffix(string(said), "done\n") != c.want {
			t.Errorf("%+v: %s", c, said)
		}
	}
}

// describe has the bytes, owner, mode and kind of a file.
func describe(file string) string {
	info, err := os.Stat(file)
	if err != nil {
		return "absent"
	}
	owner := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintln(string(must(os.ReadFile(file))), owner.Uid, owner.Gid, info.Mode(), must(os.Lstat(file)).Mode())
}
