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
        /usr/include/openssl/ssl.h libssl-dev /usr/include/lua5.1/lua.h liblua5.1-0-dev \
        "/usr/lib/$(uname -m)-linux-gnu/libmimalloc.so" libmimalloc-dev
}
# The compiler spends a seventh of its time in malloc, and less with this one.
fast="env LD_PRELOAD=libmimalloc.so MIMALLOC_LARGE_OS_PAGES=1"
need_redis_cli() { need redis-cli redis-tools; }
need_redis_server() { need redis-server redis-server redis-cli redis-tools; }
need_storage_engines() { need /usr/include/rocksdb/c.h librocksdb-dev /usr/include/sqlite3.h libsqlite3-dev; }
need_python() { need python3 python3; }
need_venv() { need "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')/ensurepip" python3-venv; }
# need_schemathesis: installs it from PyPI below .build, where HTTPTests look for it.
need_schemathesis() {
    need_python
    need_venv
    place=$root/.build/schemathesis
    "$place/bin/pip" show schemathesis 2>/dev/null | grep -q '^Version: 4.32.5$' ||
        { python3 -m venv --clear "$place" && "$place/bin/pip" install -q schemathesis==4.32.5; }
}

# install_redis_py: installs the version that docs/clients.md names, from PyPI.
install_redis_py() {
    version=$(sed -n 's/^Tested with redis-py \([0-9.]*[0-9]\).*/\1/p' "$root/docs/clients.md")
    need_venv
    python3 -m venv "$root/.build/clients" && "$root/.build/clients/bin/pip" install --quiet "redis==$version"
}

# tell_commit: writes the checked-out commit, with -dirty if files differ, to where the build finds it.
tell_commit() {
    SKEIN_COMMIT=${SKEIN_COMMIT:-$(git -C "$root" describe --always --dirty --abbrev=12 --exclude '*' 2>/dev/null || true)}
    export SKEIN_COMMIT=${SKEIN_COMMIT:-unknown}
}

# Line tables are enough for backtraces and profiles. Full debug information makes the build much slower.
release_flags="-c release --static-swift-stdlib -Xswiftc -gline-tables-only"

# build_release PRODUCT... [-- OPTION...]: builds the products in release mode, with a static Swift runtime.
build_release() {
    need_to_build
    tell_commit
    products=
    while [ $# -gt 0 ] && [ "$1" != -- ]; do products="$products $1"; shift; done
    [ $# = 0 ] || shift
    for product in $products; do
        SKEIN_ONLY=Store $fast swift build --package-path "$root" $release_flags --product "$product" "$@"
    done
}

# build_gateway: builds the HTTP gateway, and puts it beside the server, where nodes look for it.
build_gateway() {
    need_to_build
    SKEIN_ONLY=skein-gateway $fast swift build --package-path "$root" --scratch-path "$root/.build/gateway" $release_flags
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

# --- The test tools: subcommands of the Python package Tests/Tools

# exec_tool SUBCOMMAND...: replaces this shell with the tool, run by $python.
python=python3
exec_tool() { exec env PYTHONPATH="$root" PYTHONSAFEPATH=1 "$python" -m Tests.Tools "$@"; }

# names_tool WORD...: whether these arguments of scripts/test are a tool and its options, and not a list of parts.
names_tool() {
    case "${1:-}" in
        coverage | mutate | torture | upgrade) return 0 ;;
        applications | clients | console | deployment | differential | hostile | migration | security | tiering) ;;
        *) return 1 ;;
    esac
    for word in "$@"; do
        case " build $all_parts " in *" $word "*) ;; *) return 0 ;; esac
    done
    return 1
}

# start_tool TOOL [OPTION...]: installs and builds what the tool needs, and replaces this shell with it.
start_tool() {
    tool=$1
    shift
    [ "${1:-}" != -- ] || shift
    need_python
    if [ "${1:-}" = --options ] && [ "$tool" != torture ]; then set -- --help; fi
    case "${1:-}" in -h | --help) ;; *) "prepare_$tool" "$@" ;; esac
    exec_tool "$tool" "$@"
}

prepare_applications() {
    need_server
    need_redis_cli
    case " $* " in *" --redis "*) need_redis_server ;; esac
    lists=$root/Tests/Tools/applications place=$root/.build/applications
    python=$place/bin/python
    # Installed again whenever the lists change.
    if cat "$lists"/*.txt | cmp -s - "$place/installed.txt"; then return 0; fi
    need_venv
    python3 -m venv --clear "$place"
    install="$place/bin/pip install --quiet --disable-pip-version-check"
    $install --requirement "$lists/requirements.txt"
    # arq needs an older redis-py than the others.
    $install --no-warn-conflicts --requirement "$lists/arq.txt" --target "$place/arq"
    cat "$lists"/*.txt >"$place/installed.txt"
}

prepare_clients() {
    need_server
    need_redis_cli
    install_redis_py
    python=$root/.build/clients/bin/python
}

prepare_console() {
    [ -n "${SKEIN_SERVER:-}" ] || { build_release skein-server skein && build_gateway; } >&2
    need_redis_cli
    need_redis_server
    need chromium chromium chromedriver chromium-driver pk12util libnss3-tools /usr/share/fonts/opentype/inter fonts-inter
    need_schemathesis
    list=$root/Tests/Tools/console/requirements.txt place=$root/.build/console
    python=$place/bin/python
    if cmp -s "$list" "$place/installed.txt"; then return 0; fi
    python3 -m venv --clear "$place"
    "$place/bin/pip" install --quiet --no-compile --disable-pip-version-check --requirement "$list"
    cp "$list" "$place/installed.txt"
}

prepare_coverage() {
    need_to_build
    need_redis_server
    need_storage_engines
    need /usr/bin/faketime faketime
}

prepare_deployment() {
    need_server
    case "${1:-}" in
        lint | render)
            need systemd-analyze systemd
            list=$root/Tests/Tools/deployment/requirements.txt place=$root/.build/deployment-tools
            python=$place/bin/python
            if cmp -s "$list" "$place/installed.txt"; then return 0; fi
            need_venv
            python3 -m venv --clear "$place"
            "$place/bin/pip" install --quiet --no-compile --disable-pip-version-check --requirement "$list"
            cp "$list" "$place/installed.txt" ;;
        haproxy)
            need haproxy haproxy
            need_redis_cli
            [ -x "${SKEIN_GATEWAY:-$root/.build/gateway/release/skein-gateway}" ] || build_gateway ;;
    esac
}

prepare_differential() {
    case " $* " in *" --spill "*) need_storage_engines ;; esac
    case " $* " in *" --skein "* | *" --self-test "*) ;; *) need_server ;; esac
}

prepare_hostile() {
    if [ "${1:-}" = --sanitized ]; then need_to_build; return; fi
    need_redis_cli
    need_server
    [ "${1:-}" != --partition ] || need nft nftables ip iproute2 unshare util-linux
}

prepare_migration() {
    [ -n "${SKEIN_SERVER:-}" ] || build_release skein-server skein >&2
    need_redis_server
    need prometheus-redis-exporter prometheus-redis-exporter
    install_redis_py
}

prepare_tiering() {
    [ -n "${SKEIN_SERVER:-}" ] || build_release skein-server skein >&2
    need_storage_engines
}

prepare_mutate() { need_to_build; }

prepare_security() {
    [ -n "${SKEIN_SERVER:-}" ] || { build_release skein-server skein && build_gateway; } >&2
    need_redis_server
    need openssl openssl testssl testssl.sh faketime faketime pgrep procps ip iproute2 unshare util-linux
    install_redis_py
}

prepare_torture() {
    [ -n "${SKEIN_TORTURE:-}" ] || build_release skein-server skein-torture >&2
    case " $* " in *storage-engine*) need_storage_engines >&2 ;; esac
    [ "$(id -u)" != 0 ] || need nft nftables ip iproute2 mkfs.ext4 e2fsprogs unshare util-linux >&2
}

prepare_upgrade() {
    need_redis_cli
    [ -n "${SKEIN_SERVER:-}" ] || build_release skein-server skein >&2
}

# --- The parts of scripts/test: scheduling, builds and the count of results

# begin_tests PART...: installs missing packages, and starts the builds that can run from the beginning.
begin_tests() {
    cd "$root"
    parts=" $* "
    export SKEIN_REQUIRE_ALL=1
    # Apart from what scripts/build makes: the tests' flags differ, and each change of flags builds everything anew.
    tests_build=$root/.build/tests client_build=$root/.build/client-tests
    server=${SKEIN_SERVER:-$tests_build/release/skein-server} simulator=${SKEIN_SIM:-$tests_build/release/skein-sim}
    export SKEIN_SERVER="$server" SKEIN_SIM="$simulator" SKEIN_GATEWAY="$tests_build/release/skein-gateway"
    logs=$root/.build/test-logs
    mkdir -p "$logs"
    passed=0 failed=0 besides='' failures=''
    # Not through `swift test`, which takes ten seconds to start, and only once at a time.
    store_runner="$tests_build/release/skeinPackageTests.xctest --testing-library swift-testing"
    idle="nice -n 19"
    if chrt -i 0 true 2>/dev/null; then idle="chrt -i 0"; fi
    # Background commands would survive Ctrl-C.
    trap 'kill 0' INT

    need_to_build
    tell_commit
    need_python
    need_redis_server
    need_storage_engines
    need /usr/bin/faketime faketime
    # The other builds leave a part of the processors idle.
    case "$parts" in *" asan "*) build_sanitized address ;; esac
    case "$parts" in *" tsan "*) build_sanitized thread ;; esac
}

# report_besides: waits for the commands that `beside` started, and reports them.
report_besides() {
    wait
    for name in $besides; do say "== $name" && report "$name"; done
}

# run NAME COMMAND...: runs the command with its output in a log, and writes down its result and time.
run() {
    name=$1 begun=$(date +%s) result=0
    shift
    "$@" >"$logs/$name.log" 2>&1 || result=1
    echo "$result $(($(date +%s) - begun))" >"$logs/$name.result"
}

# report NAME: says how many tests its command passed, or counts it as one test.
report() {
    log=$logs/$1.log
    read -r result seconds <"$logs/$1.result"
    good=$(grep '^✔ Test .* passed after' "$log" | grep -vc '^✔ Test \(run with\|case\) ' || true)
    bad=$(grep '^✘ Test .* failed after' "$log" | grep -vc '^✘ Test \(run with\|case\) ' || true)
    # Something that it needs is missing, unless its reason says otherwise: some tests make no sense for root.
    bad=$((bad + $(grep -a '^➜ \(Suite\|Test\) .* skipped' "$log" | grep -avc 'skipped: "not applicable: ' || true)))
    [ $((good + bad)) != 0 ] || good=$((1 - result))
    if [ "$result" = 1 ] && [ "$bad" = 0 ]; then bad=1; fi
    passed=$((passed + good)) failed=$((failed + bad))
    grep '^measured: ' "$log" || true
    [ "$bad" = 0 ] || failures="$failures $1"
    say "   $good passed, $bad failed, $seconds s"
}

# report_failures: shows why parts failed. It comes last, because a CI service may keep only the end of the output.
report_failures() {
    for name in $failures; do
        say "== $name FAILED, see $logs/$name.log"
        grep -a '^✘\|^➜\|error:\|^===\|FAILED' "$logs/$name.log" | uniq | head -n 40
        say ...
        tail -n 25 "$logs/$name.log"
    done
}

# part NAME COMMAND...: runs the command, waits for it, and reports it.
part() { say "== $1" && run "$@" && report "$1"; }

# beside LANE NAME COMMAND...: runs the command while other parts run, on processor time that they leave over. Only for
# commands whose result does not depend on time. Those of one lane run one after the other. All are reported at the end.
# await NAME: waits for one of them.
beside() {
    besides="$besides $2"
    lane=$1 name=$2
    shift 2
    rm -f "$logs/$name.result"
    (flock 9 && run "$name" $idle "$@") 9>"$logs/$lane.lock" &
}
await() { until [ -s "$logs/$1.result" ]; do sleep 1; done; }
# together NAME COMMAND...: begins a command that mostly waits, so that several of them take no longer than one.
# finish: waits for all of them, and reports them.
together() {
    say "== $1, beside others"
    run "$@" &
    begun_commands="${begun_commands:-} $!" begun_names="${begun_names:-} $1"
}
finish() {
    # shellcheck disable=SC2086
    wait $begun_commands
    for name in $begun_names; do say "== $name" && report "$name"; done
    begun_commands='' begun_names=''
}

# build: builds programs and tests, unless another part has done so. A failed build counts as a failed test.
#
# Only the programs are waited for. Their targets must be compiled one after the other, which leaves half a machine idle,
# and so do most tests. Everything else is compiled in those gaps. The client library and the HTTP gateway are not
# optimized: that would take five minutes more, most of them for SwiftNIO and Hummingbird.
store="env SKEIN_ONLY=Store swift"
store_flags="--scratch-path .build/tests -c release -debug-info-format none -Xswiftc -enable-testing"
clients="env SKEIN_ONLY=ClientTests,skein-gateway swift"
clients_flags="--scratch-path .build/client-tests -debug-info-format none"
is_built=
build() {
    [ -z "$is_built" ] || return 0
    is_built=1
    case "$parts" in *" build "* | *" console "* | *" deployment "* | *" http "* | *" library "* | *" security "*)
        beside clients build-clients $fast $clients build --build-tests $clients_flags ;;
    esac
    part build $fast $store build $store_flags
    # Nodes look for it beside their own binary.
    ln -sf "$client_build/debug/skein-gateway" "$SKEIN_GATEWAY"
    beside tests build-tests $fast $store build --build-tests $store_flags
    # The lane must be taken before anything queues behind the build.
    sleep 1
    case "$parts" in *" unit "*) beside tests unit $store_runner --skip '^ProcessTests\.' --skip "$timed_tests" ;; esac
}
# store_tests OPTION..., client_tests OPTION...: run Swift tests as soon as they are built.
store_tests() { await build-tests && $store_runner "$@"; }
client_tests() { await build-clients && "$client_build/debug/skeinPackageTests.xctest" --testing-library swift-testing "$@"; }
# The unit tests that look at a real clock. All others can wait for idle time.
timed_tests='^(ServerTests|UVTests)\.'

# sanitize KIND: runs the tests of the libuv wrappers, which manage memory by hand, with a sanitizer.
sanitized="env SKEIN_ONLY=UVTests swift"
sanitize() {
    await "build-$1"
    $sanitized test --scratch-path "$root/.build/$1" --sanitize="$1" --disable-xctest --filter UVTests
}
build_sanitized() {
    beside sanitizers "build-$1" $fast $sanitized build --build-tests --scratch-path "$root/.build/$1" --sanitize="$1"
}
