# Installs packages and builds the tree. Sourced by quickstart, runtests and the longer test scripts.
# It installs packages with apt, or lists them on a system without apt. It is safe to run repeatedly.

build_packages="build-essential autoconf automake libtool pkg-config re2c lemon
libsqlite3-dev sqlite3 liblmdb-dev libcurl4-gnutls-dev libmicrohttpd-dev libgnutls28-dev
check libgmp-dev nettle-dev liblz4-dev libzstd-dev libsnappy-dev libxxhash-dev libutf8proc-dev libyaml-dev libcrypt-dev
libedit-dev libexpat1-dev libpcre2-dev zlib1g-dev"
# The names carry no version, because each release of Debian has different versions of LLVM.
test_packages="faketime gdb mold python3 python3-venv iproute2 procps curl gnutls-bin openssl chromium
clang clang-format clang-tools libclang-rt-dev"
node_packages="nodejs npm libnode-dev"
# Only `./runtests packages` needs these.
packaging_packages="debhelper lintian mmdebstrap python3-yaml skopeo"

say() { printf '%s\n' "$*" >&2; }

has_apt() { command -v apt-get >/dev/null && command -v dpkg-query >/dev/null; }

# build_failed MESSAGE: reports a step of the build that failed.
build_failed() {
    say "$1"
    has_apt || say "One of the packages listed above may be missing. docs/dependencies.md describes them."
}

# install PACKAGE…: installs the missing packages with apt, using sudo unless run as root. A system without
# apt may have the software under other names, so there it lists the packages and lets the caller continue.
install() {
    if ! has_apt; then
        say "This system has no apt. Install its equivalents of these Debian packages if you have not done so:"
        say "$(echo "$*" | fold -s -w 100 | sed 's/^/    /')"
        return 0
    fi
    missing=""
    for package in "$@"; do
        status=$(dpkg-query -W -f '${Status}' "$package" 2>/dev/null || true)
        [ "$status" = "install ok installed" ] || missing="$missing $package"
    done
    [ -n "$missing" ] || return 0
    say "installing:$missing"
    as_root=""
    if [ "$(id -u)" != 0 ]; then
        command -v sudo >/dev/null || { say "sudo is not available; install the missing packages as root: apt-get install$missing"; return 1; }
        as_root=sudo
    fi
    $as_root apt-get update -q >/dev/null
    # shellcheck disable=SC2086
    $as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $missing >/dev/null
}

# build DIR [CONFIGURE-OPTION…]: configures the tree in DIR unless it is already configured, then runs make.
# By default, the debug information has only functions and line numbers, which compile a sixth faster to the same code.
build() {
    dir=$1
    shift
    [ -x configure ] && [ configure -nt configure.ac ] || ./bootstrap >/dev/null 2>&1 || { build_failed "./bootstrap failed; run it to see why"; return 1; }
    mkdir -p "$dir"
    log=$(pwd)/$dir/build.log
    if [ ! -f "$dir/Makefile" ]; then
        (cd "$dir" && ../configure CFLAGS="${CFLAGS--O2 -g1}" "$@") >"$log" 2>&1 || { tail -20 "$log" >&2; build_failed "configure failed; see $log"; return 1; }
    fi
    # GCC is faster with huge pages.
    GLIBC_TUNABLES=glibc.malloc.hugetlb=1 make -C "$dir" -j"$(nproc)" >"$log" 2>&1 || { grep -n -m20 -E 'error|Error|undefined|warning:' "$log" >&2; build_failed "the build failed; see $log"; return 1; }
}
