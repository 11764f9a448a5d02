# Functions with which the project's scripts install missing tools. This file is sourced, and must work in POSIX sh.
#
# The caller supplies the versions, in a requirements.txt, a package-lock.json or the call itself. Only Debian packages
# are not pinned, because Debian's mirrors remove an old version when a newer one is published.

say() { printf 'setup: %s\n' "$*"; }
fail() { printf 'setup: %s\n' "$*" >&2; exit 1; }

as_root() {
    if [ "$(id -u)" = 0 ]; then "$@"
    elif command -v sudo >/dev/null 2>&1; then sudo "$@"
    else fail "this step needs root privileges, but sudo is not installed; run the command again as root"
    fi
}

# try WHAT COMMAND...: runs the command up to three times, because registry failures are often temporary.
try() {
    tried=$1
    shift
    for pause in 2 5 0; do
        if output=$("$@" 2>&1); then return; fi
        [ "$pause" = 0 ] || say "installation failed; retrying"
        sleep "$pause"
    done
    printf '%s\n' "$output" | tail -n 20 >&2
    fail "could not install $tried after three attempts; check the network and the free disk space, then try again"
}

# apt_install WHY PACKAGE...
apt_install() {
    why=$1
    shift
    command -v apt-get >/dev/null 2>&1 ||
        fail "cannot install '$*' because apt-get is not available; use your system's package manager, then try again"
    say "installing $*, $why"
    as_root true
    try "$* (apt-get)" apt_get "$@"
}

apt_get() {
    # At runlevel 1, installing a package does not start its server. The tests start their own servers.
    as_root apt-get update -qq &&
        as_root env DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 apt-get install -y -qq "$@"
}

# postgres_install WHY: installs the PostgreSQL server, whose programs Debian does not put on the PATH.
postgres_install() {
    ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || command -v initdb >/dev/null 2>&1 || apt_install "$1" postgresql
}

# pip_install REQUIREMENTS DIRECTORY WHAT [OPTION]: creates a virtual environment with exactly the listed packages.
pip_install() {
    if [ -x "$2/bin/python" ] && cmp -s "$1" "$2/requirements.txt"; then
        say "the packages in $1 are already installed in $2"
        return
    fi
    python3 -c 'import ensurepip, venv' 2>/dev/null || apt_install "which is needed to install Python packages" python3-venv
    say "installing $3 ($1)"
    rm -rf "$2"
    python3 -m venv "$2"
    # Install nothing that is not listed: no dependencies, and no build tools for source packages.
    try "$3 (pip)" "$2/bin/pip" install -q --disable-pip-version-check --no-deps --only-binary :all: ${4:+"$4"} -r "$1"
    "$2/bin/pip" check >/dev/null ||
        fail "the packages in $1 are incomplete or incompatible with $(python3 --version); run '$2/bin/pip check' for details"
    cp "$1" "$2/requirements.txt"
}

# npm_install SOURCE DIRECTORY WHAT: installs exactly the packages in SOURCE/package-lock.json into
# DIRECTORY/node_modules.
npm_install() {
    if cmp -s "$1/package-lock.json" "$2/node_modules/package-lock.json"; then
        say "the packages in $1/package-lock.json are already installed in $2"
        return
    fi
    if ! command -v node >/dev/null 2>&1 || ! command -v npm >/dev/null 2>&1; then
        apt_install "which are needed to install and run JavaScript packages" nodejs npm
    fi
    say "installing $3 ($1/package-lock.json)"
    mkdir -p "$2"
    cp "$1/package.json" "$1/package-lock.json" "$2"
    try "$3 (npm)" npm_ci "$2"
    cp "$1/package-lock.json" "$2/node_modules"
}

npm_ci() {
    # Without these retry settings, npm waits more than a minute between failed requests.
    npm ci --prefix "$1" --loglevel error --no-audit --no-fund \
        --fetch-retry-mintimeout 1000 --fetch-retry-maxtimeout 2000
}

# conda_install PACKAGE VERSION BUILD SHA256 DIRECTORY PROGRAM WHY: installs DIRECTORY/bin/PROGRAM from conda-forge,
# unless PROGRAM is on the PATH. BUILD and SHA256 are those of the package for linux-64. For a package in conda's older
# format, append .tar.bz2 to BUILD.
conda_install() (
    package=$1 version=$2 build=$3 checksum=$4 prefix=$5 program=$6 why=$7
    case $prefix in /*) ;; *) prefix=$PWD/$prefix ;; esac
    if [ -f "$prefix/version-$version" ]; then
        say "$package $version is already installed in $prefix"
        return
    fi
    rm -rf "$prefix"
    if command -v "$program" >/dev/null 2>&1; then
        say "using $(command -v "$program"); Hookgate is tested with $package $version"
        return
    fi
    [ "$(uname -sm)" = "Linux x86_64" ] || fail "install $package $version, so that '$program' is on the PATH, then try again"
    say "installing $package $version, $why"
    if installer=$(command -v micromamba || command -v mamba || command -v conda); then
        try "$package (conda-forge)" "$installer" create -q -y -p "$prefix" \
            --override-channels -c conda-forge "$package=$version=${build%.tar.bz2}"
    else
        { command -v curl && command -v unzip && command -v zstd && command -v bzip2; } >/dev/null ||
            apt_install "which download and unpack $package" curl unzip zstd bzip2
        # A package is an ordinary archive, so a program that uses no other package needs no conda.
        case $build in *.tar.bz2) file=$package-$version-$build ;; *) file=$package-$version-$build.conda ;; esac
        mkdir -p "$prefix"
        try "$package (curl)" curl -fsSL -o "$prefix/$file" "https://conda.anaconda.org/conda-forge/linux-64/$file"
        echo "$checksum  $prefix/$file" | sha256sum -c --quiet || fail "the $package package has the wrong checksum"
        case $file in
        *.conda) unzip -p "$prefix/$file" 'pkg-*' | tar --zstd -x -C "$prefix" "bin/$program" ;;
        *) tar -xjf "$prefix/$file" -C "$prefix" "bin/$program" ;;
        esac
        rm "$prefix/$file"
    fi
    touch "$prefix/version-$version"
)

# cargo_install PROGRAM VERSION WHY: installs an unoptimized build, because optimizing would take longer than it saves.
cargo_install() {
    if cargo install --list | grep "^$1 v$2:" >/dev/null; then return; fi
    say "installing $1 $2, $3; building it from source takes several minutes"
    try "$1 $2 (cargo)" cargo install --locked --debug --version "$2" "$1" \
        --config 'profile.dev.package."*".opt-level=0' --config 'profile.dev.debug=false'
}
