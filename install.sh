#!/bin/sh
# Installs or upgrades Belay, as root. It verifies the package first, and does not change K3s.
#
#   INSTALL_BELAY_VERSION  such as v0.2.0; by default the version of this script
#   INSTALL_BELAY_MIRROR   a URL or a directory with a subdirectory for each version
#   INSTALL_BELAY_KEY      the minisign public key of a release that you have built yourself
#   INSTALL_BELAY_METHOD   deb, rpm or tar; by default what this system uses
set -eu

# A release fills these in.
own_version='' own_mirror='' own_key='' own_sums=''

die() {
	printf 'error: %s\n  next: %s\n' "$1" "$2" >&2
	exit 1
}

has() { command -v "$1" >/dev/null; }

read_settings() {
	version=${INSTALL_BELAY_VERSION:-$own_version} mirror=${INSTALL_BELAY_MIRROR:-$own_mirror} key=${INSTALL_BELAY_KEY:-$own_key}
	version=${version#[vV]}
	if [ -z "$version" ] || [ -z "$mirror" ] || [ -z "$key" ]; then
		die "this install.sh is not from a release" "use the one from a release, or set INSTALL_BELAY_VERSION, _MIRROR and _KEY"
	fi
	case $version in *[!0-9A-Za-z.-]* | [!0-9]*) die "'$version' is not a valid version" "specify one, such as INSTALL_BELAY_VERSION=v0.2.0" ;; esac
	[ "$(uname -s)" = Linux ] || die "Belay runs only on Linux" "run this on the K3s server"
	[ "$(id -u)" = 0 ] || die "only root can install Belay" "run this with sudo"
}

choose_package() {
	# A Raspberry Pi may have a kernel of 64 bits below a system of 32.
	case $(uname -m)/$(getconf LONG_BIT 2>/dev/null || true) in
	x86_64/64 | x86_64/) deb=amd64 rpm=x86_64 tar=x86_64 ;;
	aarch64/32 | armv[78]*) deb=armhf rpm=armv7hl tar=armv7 ;;
	aarch64/*) deb=arm64 rpm=aarch64 tar=aarch64 ;;
	*) die "Belay has no package for $(uname -m)" "build it from source" ;;
	esac
	usual=tar
	if [ -w /usr/bin ] && [ -w /usr/local ] && [ ! -e /opt/belay ]; then
		if dpkg-query --show libc6 >/dev/null 2>&1; then usual=deb; elif rpm --query glibc >/dev/null 2>&1; then usual=rpm; fi
	fi
	method=$(printf '%s' "${INSTALL_BELAY_METHOD:-$usual}" | tr '[:upper:]' '[:lower:]')
	case $method in
	deb) package=belay_${version}_$deb.deb ;;
	rpm) package=belay-$version-1.$rpm.rpm ;;
	tar) package=belay-$version-$tar-linux.tar.gz ;;
	*) die "INSTALL_BELAY_METHOD is '$method'" "choose deb, rpm or tar" ;;
	esac
}

# The guard shows a run that another machine has begun on this node. A rehearsal that was killed never ends, and needs nothing.
ensure_no_open_run() {
	if [ -e /etc/systemd/system/belay-guard.service ] ||
		belay report --list --output json 2>/dev/null | tr -d ' \n' |
		grep -Eq '"result":"(goes-on|left","about":."goal":"(upgrade|restore|reboot|backup))"'; then
		die "a run is unfinished and needs the Belay version that started it" "finish it first; \`belay status\` shows how"
	fi
}

fetch() { # FILE
	from=${mirror%/}/v$version/$1
	case $from in
	http://* | https://*) if has curl; then curl -fsSL --retry 3 -o "$work/$1" "$from"; else wget -q -O "$work/$1" "$from"; fi ;;
	*) cp -- "${from#file://}" "$work/$1" ;;
	esac || die "could not download $1 of v$version" "check the network, INSTALL_BELAY_VERSION and INSTALL_BELAY_MIRROR"
}

digest() { sha256sum <"$1" | cut -d ' ' -f 1; }

# minisign signs the BLAKE2b digest with Ed25519 (https://jedisct1.github.io/minisign/). The first bytes make its key one in DER.
verify_by_openssl() { # FILE
	{ echo MCowBQYDK2VwAyEA | base64 -d && printf '%s\n' "$key" | base64 -d | tail -c 32; } >"$work/key" &&
		sed -n 2p "$1.minisig" | base64 -d | tail -c 64 >"$work/signature" &&
		openssl dgst -blake2b512 -binary "$1" >"$work/digest" &&
		openssl pkeyutl -verify -pubin -keyform DER -inkey "$work/key" -rawin -in "$work/digest" -sigfile "$work/signature" >/dev/null
}

fetch_and_verify() {
	sums=$work/sha256sums.txt distrust="nothing was installed; do not trust this mirror until you know why"
	fetch sha256sums.txt
	fetch sha256sums.txt.minisig
	if has minisign; then
		minisign -Vq -P "$key" -m "$sums" || die "the signature of the checksums is invalid" "$distrust"
	elif openssl pkeyutl -help 2>&1 | grep -q rawin; then
		verify_by_openssl "$sums" || die "the signature of the checksums is invalid" "$distrust"
	elif [ "v$version $key" = "$own_version $own_key" ]; then
		echo "Neither minisign nor OpenSSL 3 is installed, so the checksum built into this script is used instead of the signature."
		[ "$(digest "$sums")" = "$own_sums" ] || die "the checksums do not match this release" "$distrust"
	else
		die "cannot verify the signature without minisign or OpenSSL 3" "install minisign, or use the install.sh of v$version"
	fi
	echo "Downloading $package"
	fetch "$package"
	# The name has the version, so an older release cannot pose as this one.
	grep -qxF "$(digest "$work/$package")  $package" "$sums" || die "$package does not match its checksum" "$distrust"
}

# On a new machine, automatic updates often hold dpkg's lock. apt-get could wait too, but refuses if another package is broken.
install_deb() {
	attempts=0
	until said=$(LC_ALL=C dpkg --install "$work/$package" 2>&1); do
		case $said in *'locked by another process'*) ;; *) die "$said" "fix that, or set INSTALL_BELAY_METHOD=tar" ;; esac
		[ $attempts -gt 0 ] || echo "Another process is installing packages. Waiting for it, up to 15 minutes."
		[ $((attempts += 1)) -le 450 ] || die "dpkg is still locked" "run this again when apt and unattended-upgrades have finished"
		sleep 2
		ensure_no_open_run
	done
}

# RPM 6 demands a signature in the package. The signed checksums have verified it already.
install_rpm() { rpm --upgrade --nosignature --replacepkgs --oldpackage "$work/$package"; }

# Belay's timer names the program by its path, so that stays the same. A rename replaces each file, and the program last.
install_tar() {
	bin=/usr/local/bin new=/opt/belay.new/${package%.tar.gz}
	[ -w $bin ] || bin=/opt/bin
	rm -rf /opt/belay.new
	mkdir -p /opt/belay.new $bin
	tar -xzf "$work/$package" -C /opt/belay.new
	if ! "$new/belay" --version >/dev/null; then
		rm -rf /opt/belay.new
		die "Belay does not start on this machine; it needs glibc 2.28 or newer" "install it on another machine, and use --node"
	fi
	sync
	for file in $(cd "$new" && find . -type f ! -path ./belay) ./belay; do
		mkdir -p "/opt/belay/${file%/*}"
		mv -f "$new/$file" "/opt/belay/$file"
	done
	rm -rf /opt/belay.new
	ln -sf /opt/belay/belay $bin/belay
}

# Nothing runs unless the whole script has arrived.
main() {
	export PATH="$PATH:/usr/local/bin:/opt/bin:/usr/sbin:/sbin"
	umask 022
	read_settings
	choose_package
	ensure_no_open_run
	work=$(mktemp -d) bin=/usr/bin
	trap 'rm -rf "$work"' EXIT
	fetch_and_verify
	ensure_no_open_run
	"install_$method"
	installed=$("$bin/belay" --version)
	echo "$installed is installed in $bin. Next: belay status"
	first=$(command -v belay || true)
	cmp -s "$first" "$bin/belay" || echo "warning: \`belay\` in PATH resolves to a different binary: ${first:-none}" >&2
}

main </dev/null
