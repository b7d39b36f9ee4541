#!/bin/sh
# Edits root's authorized_keys on a node: add KEY FROM LINE, or remove KEY FROM. KEY is the public key without its type,
# and FROM an address of Belay's server. core/policy/src/enrolment/ssh_server.rs reads the output.
set -eu
export LC_ALL=C PATH="$PATH:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
umask 077
task=$1 key=$2 from=$3 line=${4:-}

die() {
	printf '%s\n' "$*" >&2
	exit 1
}

# A part of a key could match the lines of others.
[ ${#key} -eq 68 ] || die "Belay's public key is damaged"

# Without -G, this fails while a socket unit has not started sshd yet, and only OpenSSH 9.3 and later have it.
login="user=root,host=$from,addr=$from"
settings=$(sshd -G -T -C "$login" 2>/dev/null) || settings=$(sshd -T -C "$login" 2>&1) ||
	die "OpenSSH's sshd did not report its configuration: $(printf '%s\n' "$settings" | head -n 1)"

setting() { printf '%s\n' "$settings" | sed -n "s/^$1 //Ip"; }

forbids() {
	printf 'forbids %s %s\n' "$1" "$(setting "$1")"
	exit 1
}

unit_dirs='/etc/systemd/system /run/systemd/system /run/systemd/generator /usr/lib/systemd/system /lib/systemd/system'

# Prints a unit and its drop-ins. systemctl does not reach systemd from the pod's own process namespace.
unit_text() { # UNIT
	drop_ins=$(for dir in $unit_dirs; do (cd "$dir" 2>/dev/null && printf '%s\n' "$1.d"/*.conf) || true; done | sort -u)
	printf '%s\n' "$1" "$drop_ins" | while read -r name; do
		for dir in $unit_dirs; do
			if [ -f "$dir/$name" ]; then cat "$dir/$name" && echo && break; fi
		done
	done
}

# With a socket unit, as on Ubuntu, sshd's own Port and ListenAddress may have no effect.
socket_addresses() {
	found=
	for unit in ssh.socket sshd.socket; do
		link=/etc/systemd/system/sockets.target.wants/$unit
		[ -L $link ] || [ -e $link ] || continue
		for value in $(unit_text $unit | sed -n 's/^ *ListenStream *= */=/p'); do
			case $value in =) found= ;; =*[!0-9]*) found="$found ${value#=}" ;; =*) found="$found [::]:${value#=}" ;; esac
		done
	done
	printf '%s\n' "$found" | tr ' ' '\n' | while read -r address; do
		hex=$(printf %04X "${address##*:}" 2>/dev/null) || continue
		if grep -qs ":$hex [0:]* 0A " /proc/net/tcp /proc/net/tcp6; then printf '%s\n' "$address"; fi
	done
}

report_addresses() {
	addresses=$(socket_addresses)
	[ -n "$addresses" ] || addresses=$(setting ListenAddress)
	outside=$(printf '%s\n' "$addresses" | sed -n '/^127\./d; /^\[::1\]/d; s/ .*//; s/^./listen &/p')
	if [ -n "$addresses" ] && [ -z "$outside" ]; then
		printf 'forbids ListenAddress %s\n' "$addresses"
		exit 1
	fi
	printf '%s\n' "$outside"
}

report_sshd() {
	case $(setting PermitRootLogin) in no | forced-commands-only) forbids PermitRootLogin ;; esac
	[ "$(setting PubkeyAuthentication)" != no ] || forbids PubkeyAuthentication
	[ "$(setting AuthorizedKeysFile)" != none ] || forbids AuthorizedKeysFile
	case " $(setting AuthenticationMethods) " in '  ' | ' any ' | *' publickey '*) ;; *) forbids AuthenticationMethods ;; esac
	report_addresses
	setting HostKey | while read -r private; do
		if public=$(ssh-keygen -y -P '' -f "$private" 2>/dev/null); then printf 'hostkey %s\n' "$public"; fi
	done
	for name in AllowUsers AllowGroups DenyUsers DenyGroups; do
		values=$(setting $name | tr '\n' ' ' | cut -c 1-200)
		[ -z "$values" ] || printf 'limit %s %s\n' $name "${values% }"
	done
}

# Prints the files in which sshd looks for root's keys. A file that all users share would let the key in as each of them.
key_files() {
	home=~root
	setting AuthorizedKeysFile | tr ' ' '\n' | sed "/^\/[^%]*$/d; s|^[^/%]|%h/&|; s|%h|$home|g; s|%u|root|g; s|%U|0|g"
}

# Belay's line comes first, so that a last line without a line end stays as it is. The mark says that Belay has made the file.
rewrite() { # FILE LINE
	file=$(readlink -f "$1")
	new=$file.belay-new mark=
	rm -f "$new"
	before=$(cksum "$file" 2>&1) || mark=' new-file'
	if [ -e "$file" ]; then
		if grep -q -e "$key .* new-file$" "$file"; then mark=' new-file'; fi
		# The copy gets owner, mode and SELinux label.
		cp -a "$file" "$new"
	fi
	{
		[ -z "$2" ] || printf '%s\n' "$2$mark"
		[ ! -e "$file" ] || sed "\\#$key#d" "$file"
	} >"$new"
	sync "$new"
	[ "$(cksum "$file" 2>&1)" = "$before" ] || die "another process has just changed $file"
	if [ -n "$mark" ] && [ ! -s "$new" ]; then rm -f "$new" "$file"; else mv -f "$new" "$file"; fi
	[ -z "$mark" ] || restorecon "${file%/*}" "$file" 2>/dev/null || true
	sync "${file%/*}"
}

trap 'rm -f "${new:-}"' EXIT
if [ "$task" = add ]; then
	report_sshd
	first=$(key_files | head -n 1)
	[ -n "$first" ] || forbids AuthorizedKeysFile
	if grep -qsF -e "$key" "$first"; then echo had-key; fi
	mkdir -p "${first%/*}"
	rewrite "$first" "$line"
else
	for known in $(key_files); do
		rm -f "$(readlink -f "$known").belay-new"
		if grep -qsF -e "$key" "$known"; then rewrite "$known" ''; fi
	done
fi
echo 'done'
