#!/usr/bin/env bash
# build.sh PROGRAM_DIRECTORY DESTINATION
#
# Builds the archive and the Debian package, with checksums, for this machine's architecture and C library. The build is
# reproducible: the same program and commit produce the same bytes.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
. "$here/../../scripts/install.sh"

[ $# = 2 ] || fail "usage: build.sh PROGRAM_DIRECTORY DESTINATION"
command -v dpkg-shlibdeps >/dev/null 2>&1 || apt_install "which builds Debian packages" dpkg-dev
version=$("$here/version.sh")
[ "$("$1/hookgate" --version)" = "hookgate ${version%+*}" ] || fail "$1/hookgate is not version ${version%+*}: rebuild it"
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$here" log -1 --format=%ct 2>/dev/null || date +%s)}
umask 022
mkdir -p "$2"
out=$(realpath "$2")
work=$(mktemp -d "$out/.new.XXXXXX")
trap 'rm -rf "$work"' EXIT
folder=hookgate-$version-linux-$(uname -m)
architecture=$(dpkg --print-architecture)
deb=hookgate_${version}_$architecture.deb

echo "package: program, manual pages, completions, licences and SBOM"
"$here/tree.sh" "$1" "$work/$folder"
cd "$work"

echo "package: $folder.tar.gz"
tar --create --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$folder" |
    gzip --no-name >"$folder.tar.gz"

echo "package: $deb"
mkdir -p staged/DEBIAN debian
mv "$folder" staged/usr
# Debian expects the zsh completions and the copyright file at these paths.
mv staged/usr/share/zsh/{site-functions,vendor-completions}
ln -s LICENSE staged/usr/share/doc/hookgate/copyright
touch debian/control
libraries=$(dpkg-shlibdeps -O staged/usr/bin/*)
size=$(du -sk --apparent-size staged/usr | cut -f1)
sed "s/@VERSION@/$version/; s/@ARCHITECTURE@/$architecture/; s/@SIZE@/$size/; s/@LIBRARIES@/${libraries#*=}/" \
    "$here/deb/control" >staged/DEBIAN/control
install -m 0755 "$here"/deb/{prerm,postinst,postrm} staged/DEBIAN
(cd staged && find usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum >DEBIAN/md5sums)
dpkg-deb --root-owner-group -Zgzip -z6 --build staged "$deb" >/dev/null

for file in "$folder.tar.gz" "$deb"; do
    sha256sum "$file" >"$file.sha256"
    mv "$file" "$file.sha256" "$out"
    echo "package: wrote $2/$file ($(du -h --apparent-size "$out/$file" | cut -f1)) and its .sha256"
done
