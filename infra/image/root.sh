#!/bin/sh
# root.sh TREE DESTINATION [RDS_BUNDLE]
#
# Assembles the root filesystem of an image: the program from the output of infra/package/tree.sh with its licences and
# SBOM, the shared libraries that it links, CA certificates, and the user account. The Dockerfile's final stage contains
# only this filesystem and the mount points of its volumes.
set -eu

fail() { printf 'root.sh: %s\n' "$*" >&2; exit 1; }

[ $# = 2 ] || [ $# = 3 ] || fail "usage: root.sh TREE DESTINATION [RDS_BUNDLE]"
binary=$1/bin/hookgate about=$1/share/doc/hookgate image=$2 rds_bundle=${3:-}
[ -x "$binary" ] || fail "the program $binary does not exist
hint: infra/package/tree.sh target/dist $1"
[ -e "$image" ] && fail "$image already exists
hint: remove it, or choose a path that does not exist"
authorities=/etc/ssl/certs/ca-certificates.crt
[ -f "$authorities" ] || fail "$authorities is missing
hint: install the package ca-certificates"
[ -z "$rds_bundle" ] || grep -qs 'BEGIN CERTIFICATE' "$rds_bundle" || fail "$rds_bundle contains no PEM certificate
hint: download https://truststore.pki.rds.amazonaws.com/global/global-bundle.pem"

mkdir -p "$image/etc/ssl/certs"
install -m 0555 "$binary" "$image/hookgate"
install -D -m 0444 -t "$image/usr/share/doc/hookgate" "$about/LICENSE" "$about/hookgate.licenses.txt" "$about/hookgate.cdx.json"

# Copies the dynamic loader and the shared libraries to the paths where the program expects them.
ldd "$binary" | sed -n 's/^[^/]*\(\/[^ ]*\) (0x.*$/\1/p' | while read -r library; do
    mkdir -p "$image$(dirname "$library")"
    install -m 0555 "$library" "$image$library"
done

# The directory for custom plugins. It must exist, because the deployment configurations refer to it.
mkdir "$image/plugins"
install -m 0444 "$authorities" "$image$authorities"
# Kept apart from the system's authorities, so that only a database URL that names this file trusts Amazon RDS.
[ -z "$rds_bundle" ] || install -m 0444 "$rds_bundle" "$image/rds-global-bundle.pem"
printf 'hookgate:x:65532:65532::/:/nonexistent\n' >"$image/etc/passwd"
printf 'hookgate:x:65532:\n' >"$image/etc/group"
# Makes the C library check /etc/hosts before it queries DNS.
printf 'hosts: files dns\n' >"$image/etc/nsswitch.conf"
chmod 0444 "$image"/etc/passwd "$image"/etc/group "$image"/etc/nsswitch.conf
# Mount points for the container engine, and for the operator's configuration and secrets.
mkdir -p "$image/dev" "$image/proc" "$image/sys" "$image/tmp" "$image/config" "$image/secrets" "$image/tls"
# The parent of the data volume's mount point, which the Dockerfile adds.
mkdir -p "$image/var/lib"
find "$image" -type d -exec chmod 0555 {} +
