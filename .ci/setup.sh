# Installs packages and builds the tree. Sourced by quickstart, runtests, `pip install .` and the longer test scripts.
# It installs packages with apt, or lists them on a system without apt. It is safe to run repeatedly.

# Each line has a Debian package that the build needs, and the program, pkg-config module or header by which any
# system shows that it has the software.
build_requirements="build-essential program ${CC:-cc}
make program make
autoconf program autoreconf
automake program automake
libtool program libtoolize
pkg-config program pkg-config
re2c program re2c
lemon program lemon
libcrypt-dev header crypt.h
libcurl4-gnutls-dev module libcurl
libedit-dev module libedit
libexpat1-dev module expat
libgmp-dev header gmp.h
libgnutls28-dev module gnutls
liblmdb-dev module lmdb
liblz4-dev module liblz4
libmicrohttpd-dev module libmicrohttpd
libpcre2-dev module libpcre2-8
libsnappy-dev header snappy-c.h
libsodium-dev module libsodium
libsqlite3-dev module sqlite3
libutf8proc-dev module libutf8proc
libxxhash-dev module libxxhash
libyaml-dev module yaml-0.1
libzstd-dev module libzstd
nettle-dev header nettle/nettle-meta.h
zlib1g-dev header zlib.h"
# The sqlite3 shell is not needed to build the extension, but the demonstration and the tests load it there.
build_packages="$(echo "$build_requirements" | sed 's/ .*//') sqlite3"
# The names carry no version, because each release of Debian has different versions of LLVM.
test_packages="check faketime gdb mold musl-tools python3 python3-venv iproute2 procps curl gnutls-bin openssl
bzip2 ca-certificates e2fsprogs git spin clang clang-format clang-tidy clang-tools libclang-rt-dev shellcheck"
node_packages="nodejs npm libnode-dev"
# Only `./runtests packages` needs these.
packaging_packages="debhelper lintian mmdebstrap python3-yaml skopeo"

say() { printf '%s\n' "$*" >&2; }

has_apt() { command -v apt-get >/dev/null && command -v dpkg-query >/dev/null; }

# build_failed MESSAGE: reports a step of the build that failed.
build_failed() {
    say "$1"
    has_apt || say "A system package may be missing. docs/dependencies.md describes them."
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

# require_build_packages: fails, and names the packages to install, if software that the build needs is missing.
require_build_packages() {
    local package kind name missing=""
    while read -r package kind name _; do
        # shellcheck disable=SC2086
        case $kind in
        program) command -v "$name" ;;
        module) pkg-config --exists "$name" ;;
        header) echo "#include <$name>" | ${CC:-cc} ${CPPFLAGS:-} -E - ;;
        esac >/dev/null 2>&1 || missing="$missing $package"
    done <<<"$build_requirements"
    [ -n "$missing" ] || return 0

    say "Ringlet needs system packages that were not found. Install them, and then try again. On Debian or Ubuntu, run:"
    say "    sudo apt-get install$missing"
    return 1
}

# show_progress TOTAL: copies the output of make, and reports on standard error how many of TOTAL files it has reached.
# A terminal gets one line that changes, and a log gets a line for each tenth.
show_progress() {
    local total=$1 count=0 line
    while IFS= read -r line; do
        printf '%s\n' "$line"
        [[ $line = '  CC  '* ]] && ((count < total)) || continue

        count=$((count + 1))
        if [ -t 2 ] && ((count < total)); then
            printf 'compiling: %d of %d files\r' "$count" "$total" >&2
        elif ((count * 10 / total > (count - 1) * 10 / total)); then
            say "compiling: $count of $total files"
        fi
    done
}

# build DIR [CONFIGURE-OPTION…]: configures the tree in DIR unless it is already configured, then runs make.
# By default, the debug information has only functions and line numbers, which compile a sixth faster to the same code.
build() {
    dir=$1
    shift
    if [ ! -x configure ] || [ ! configure -nt configure.ac ]; then
        say "generating ./configure"
        ./bootstrap >/dev/null 2>&1 || { build_failed "./bootstrap failed; run it to see why"; return 1; }
    fi

    mkdir -p "$dir"
    log=$(pwd)/$dir/build.log
    if [ ! -f "$dir/Makefile" ]; then
        say "configuring $dir/"
        (cd "$dir" && ../configure CFLAGS="${CFLAGS--O2 -g1}" "$@") >"$log" 2>&1 || { tail -20 "$log" >&2; build_failed "configure failed; see $log"; return 1; }
    fi

    # A dry run counts the files to compile. Without -o, it would assume that the rule for config.h changes that file.
    local total
    total=$(make -C "$dir" -n -o config.h all-am 2>/dev/null | grep -c '"  CC  ' || true)
    (
        set -o pipefail
        # GCC is faster with huge pages.
        GLIBC_TUNABLES=glibc.malloc.hugetlb=1 make -C "$dir" -j"$(nproc)" 2>&1 | show_progress "$total" >"$log"
    ) || { grep -n -m20 -E 'error|Error|undefined|warning:' "$log" >&2; build_failed "the build failed; see $log"; return 1; }
}

# build_without_installing DIR: builds like `build`, and names the missing packages. A configured directory may have
# found its libraries elsewhere, so its packages are checked only after a failure.
build_without_installing() {
    [ -f "$1/Makefile" ] || require_build_packages || return
    build "$1" || { require_build_packages; return 1; }
}
