#!/bin/sh
# tree.sh PROGRAMS DESTINATION
#
# Assembles the files that are installed under a prefix such as /usr. The archive, the Debian package and the images are
# all built from this tree.
set -eu

fail() { printf 'tree.sh: %s\n' "$*" >&2; exit 1; }

[ $# = 2 ] || fail "usage: tree.sh PROGRAMS DESTINATION"
programs=$1 tree=$2 here=$(dirname "$0")
[ -e "$tree" ] && fail "$tree already exists: remove it, or choose a path that does not exist"
for name in hookgate hookgate-worker; do
    [ -x "$programs/$name" ] ||
        fail "the program $programs/$name does not exist: run scripts/optimize.sh"
done

umask 022
share=$tree/share
mkdir -p "$tree/bin" "$share/bash-completion/completions" "$share/zsh/site-functions" "$share/fish/vendor_completions.d"
for name in hookgate hookgate-worker; do
    program=$tree/bin/$name
    # Keeps function names for backtraces, but removes debug information.
    strip --strip-debug -o "$program" "$programs/$name"
    chmod 0755 "$program"
    "$program" completions bash >"$share/bash-completion/completions/$name"
    "$program" completions zsh >"$share/zsh/site-functions/_$name"
    "$program" completions fish >"$share/fish/vendor_completions.d/$name.fish"
    "$program" man --out "$share/man/man1" >/dev/null
done
gzip -9 --no-name "$share"/man/man1/*

install -D -m 0755 -t "$tree/libexec/hookgate" "$here/setup"
install -D -m 0644 -t "$tree/lib/systemd/system" "$here"/systemd/*.service
install -D -m 0644 -t "$share/doc/hookgate" "$here/../../LICENSE" "$here/../../CHANGELOG.md"
python3 "$here/contents.py" "$share/doc/hookgate"
