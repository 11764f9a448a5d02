#!/bin/sh
# tree.sh PROGRAM_DIRECTORY DESTINATION
#
# Assembles the files that are installed under a prefix such as /usr. The archive, the Debian package and the image are
# all built from this tree.
set -eu

fail() { printf 'tree.sh: %s\n' "$*" >&2; exit 1; }

[ $# = 2 ] || fail "usage: tree.sh PROGRAM_DIRECTORY DESTINATION"
built=$1/hookgate tree=$2 here=$(dirname "$0")
[ -e "$tree" ] && fail "$tree already exists: remove it, or choose a path that does not exist"
[ -x "$built" ] || fail "the program $built does not exist: run scripts/optimize.sh"

umask 022
share=$tree/share
mkdir -p "$tree/bin" "$share/bash-completion/completions" "$share/zsh/site-functions" "$share/fish/vendor_completions.d"
program=$tree/bin/hookgate
# Keeps function names for backtraces, but removes debug information.
strip --strip-debug -o "$program" "$built"
chmod 0755 "$program"
"$program" completions bash >"$share/bash-completion/completions/hookgate"
"$program" completions zsh >"$share/zsh/site-functions/_hookgate"
"$program" completions fish >"$share/fish/vendor_completions.d/hookgate.fish"
"$program" man --out "$share/man/man1" >/dev/null
gzip -9 --no-name "$share"/man/man1/*

install -D -m 0755 -t "$tree/libexec/hookgate" "$here/setup" "$here/retire-worker"
install -D -m 0644 -t "$tree/lib/systemd/system" "$here/systemd/hookgate.service"
install -D -m 0644 -t "$share/doc/hookgate" "$here/../../LICENSE" "$here/../../CHANGELOG.md"
python3 "$here/contents.py" "$share/doc/hookgate"
