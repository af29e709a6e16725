# Shared by the scripts in this folder: `. "$(dirname "$0")/lib.sh"`. Not a program by itself.
# POSIX sh; works on a fresh Debian with a Swift 6.3 toolchain and root or sudo.

set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd)
server=${SKEIN_SERVER:-$root/.build/release/skein-server}
simulator=${SKEIN_SIM:-$root/.build/release/skein-sim}

# say WORD...: prints a message. fail WORD...: the same, and exits.
say() { printf '%s\n' "$*"; }
fail() { printf '%s: %s\n' "$(basename "$0")" "$*" >&2; exit 1; }

# print_help: prints the comment at the top of the script if the first argument asks for help.
print_help() {
    case "${1:-}" in -h | --help)
        sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0"
        exit 0 ;;
    esac
}

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

# need PATH-OR-COMMAND PACKAGE ...: installs the Debian packages whose file or command is missing.
need() {
    missing=
    while [ $# -gt 0 ]; do
        case "$1" in
            /*) [ -e "$1" ] || missing="$missing $2" ;;
            *) command -v "$1" >/dev/null 2>&1 || missing="$missing $2" ;;
        esac
        shift 2
    done
    [ -n "$missing" ] || return 0
    command -v apt-get >/dev/null 2>&1 || fail "please install$missing (no apt-get here)"
    say "installing$missing"
    # Debian starts the redis service when it is installed; do not let it take port 6379.
    guard=
    if [ ! -e /usr/sbin/policy-rc.d ]; then
        guard=1
        printf '#!/bin/sh\nexit 101\n' | as_root tee /usr/sbin/policy-rc.d >/dev/null
        as_root chmod +x /usr/sbin/policy-rc.d
    fi
    installed=0
    { as_root apt-get update -qq &&
        as_root env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y $missing >/dev/null; } || installed=1
    [ -z "$guard" ] || as_root rm -f /usr/sbin/policy-rc.d
    [ "$installed" = 0 ] || fail "apt-get could not install$missing"
}

need_to_build() {
    command -v swift >/dev/null 2>&1 || fail "no swift here: install Swift 6.3 from https://swift.org/install/linux"
    need /usr/include/uv.h libuv1-dev /usr/include/lz4.h liblz4-dev /usr/include/xxhash.h libxxhash-dev \
        /usr/include/lua5.1/lua.h liblua5.1-0-dev
}
need_redis_cli() { need redis-cli redis-tools; }
need_redis_server() { need redis-server redis-server redis-cli redis-tools; }
need_python() { need python3 python3; }
# need_schemathesis: installs it from PyPI below .build, where HTTPTests look for it.
need_schemathesis() {
    need_python
    need "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')/ensurepip" python3-venv
    place=$root/.build/schemathesis
    "$place/bin/pip" show schemathesis 2>/dev/null | grep -q '^Version: 4.32.5$' ||
        { python3 -m venv --clear "$place" && "$place/bin/pip" install -q schemathesis==4.32.5; }
}

# install_redis_py: installs the version that docs/clients.md names, from PyPI.
install_redis_py() {
    version=$(sed -n 's/^Tested with redis-py \([0-9.]*[0-9]\).*/\1/p' "$root/docs/clients.md")
    python3 -c 'import ensurepip' 2>/dev/null || need no-such-command python3-venv
    python3 -m venv "$root/.build/clients" && "$root/.build/clients/bin/pip" install --quiet "redis==$version"
}

# tell_commit: writes the checked-out commit, with -dirty if files differ, to where the build finds it.
tell_commit() {
    SKEIN_COMMIT=${SKEIN_COMMIT:-$(git -C "$root" describe --always --dirty --abbrev=12 --exclude '*' 2>/dev/null || true)}
    export SKEIN_COMMIT=${SKEIN_COMMIT:-unknown}
}

# build_release PRODUCT... [-- OPTION...]: builds the products in release mode, with a static Swift runtime.
build_release() {
    need_to_build
    tell_commit
    products=
    while [ $# -gt 0 ] && [ "$1" != -- ]; do products="$products $1"; shift; done
    [ $# = 0 ] || shift
    for product in $products; do
        swift build --package-path "$root" -c release --static-swift-stdlib --product "$product" "$@"
    done
}

# build_gateway: builds the HTTP gateway, and puts it beside the server, where nodes look for it.
build_gateway() {
    need_to_build
    SKEIN_ONLY=Client swift build --package-path "$root/Sources/skein-gateway" --scratch-path "$root/.build/gateway" \
        -c release --static-swift-stdlib
    ln -sf "$root/.build/gateway/release/skein-gateway" "$(dirname "$server")/skein-gateway"
}
all_programs="skein-server skein skein-sim skein-torture"

# need_server: builds the server if there is no binary yet; an explicit SKEIN_SERVER must exist.
need_server() {
    [ -x "$server" ] && return 0
    [ -z "${SKEIN_SERVER:-}" ] || fail "SKEIN_SERVER=$server is not there"
    say "no server binary yet: building it (some minutes the first time)"
    build_release skein-server
}
