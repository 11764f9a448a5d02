#!/bin/sh
# root.sh TREE PROGRAM DESTINATION
#
# Puts together an image's root filesystem: a program of infra/package/tree.sh with its licences and SBOM, the shared
# libraries that it names, the certificate authorities, and the user. The Dockerfile's last stages are this, and the places
# of their volumes.
set -eu

fail() { printf 'root.sh: %s\n' "$*" >&2; exit 1; }

[ $# = 3 ] || fail "usage: root.sh TREE PROGRAM DESTINATION"
binary=$1/bin/$2 about=$1/share/doc/hookgate name=$2 image=$3
[ -x "$binary" ] || fail "there is no program $binary
hint: infra/package/tree.sh target/release $1"
[ -e "$image" ] && fail "$image is there already
hint: name a directory that is not, or remove it"
authorities=/etc/ssl/certs/ca-certificates.crt
[ -f "$authorities" ] || fail "$authorities is missing
hint: install the package ca-certificates"

mkdir -p "$image/etc/ssl/certs"
install -m 0555 "$binary" "$image/$name"
install -D -m 0444 -t "$image/usr/share/doc/hookgate" "$about/LICENSE" "$about/$name.licenses.txt" "$about/$name.cdx.json"

# The loader and the libraries, at the paths by which the program names them.
ldd "$binary" | sed -n 's/^[^/]*\(\/[^ ]*\) (0x.*$/\1/p' | while read -r library; do
    mkdir -p "$image$(dirname "$library")"
    install -m 0555 "$library" "$image$library"
done

# For an operator's own plugins. Deployments name it, so it must be there.
[ "$name" != hookgate ] || mkdir "$image/plugins"
install -m 0444 "$authorities" "$image$authorities"
printf 'hookgate:x:65532:65532::/:/nonexistent\n' >"$image/etc/passwd"
printf 'hookgate:x:65532:\n' >"$image/etc/group"
# The C library looks names up here first, then asks the resolver.
printf 'hosts: files dns\n' >"$image/etc/nsswitch.conf"
chmod 0444 "$image"/etc/passwd "$image"/etc/group "$image"/etc/nsswitch.conf
# Where container engines put theirs, and operators mount configuration and secrets.
mkdir -p "$image/dev" "$image/proc" "$image/sys" "$image/tmp" "$image/config" "$image/secrets" "$image/tls"
find "$image" -type d -exec chmod 0555 {} +
