# How scripts/test runs its parts: scheduling, builds and the count of results. Not a program by itself.
#
#   part NAME COMMAND...           runs it now, and waits for it
#   together NAME COMMAND...       runs it at the same time as the others before `finish`: for commands that mostly wait
#   beside LANE NAME COMMAND...    runs it in the background, on idle processor time, after the earlier ones of its lane.
#                                  Only for commands whose result does not depend on time. `await NAME` waits for one

# begin_tests PART...: installs missing packages, and starts the builds that can run from the beginning.
begin_tests() {
    cd "$root"
    parts=" $* "
    export SKEIN_REQUIRE_ALL=1 SKEIN_SERVER="$server" SKEIN_SIM="$simulator" SKEIN_GATEWAY="$gateway"
    logs=$root/.build/test-logs
    mkdir -p "$logs"
    passed=0 failed=0 skipped=0 besides='' togethers='' together_jobs='' failures='' reported='' is_built=''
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

# slow_lines: what this run leaves out. is_left_out PART: whether that is a whole part.
slow_lines() { [ "${SKEIN_SHORT:-}" != 1 ] || cat "$root/Tests/slow.txt"; }
is_left_out() { slow_lines | grep -qx -- "$1"; }
# slow_pattern PART: a regular expression for the Swift tests that it leaves out.
slow_pattern() { { say '^$' && slow_lines | sed -n "s/^$1 //p"; } | paste -sd '|'; }

part() { is_left_out "$1" || { say "== $1" && run "$@" && report "$1"; }; }

together() {
    ! is_left_out "$1" || return 0
    run "$@" &
    togethers="$togethers $1" together_jobs="$together_jobs $!"
}
finish() {
    wait $together_jobs
    for name in $togethers; do say "== $name" && report "$name"; done
    togethers='' together_jobs=''
}

beside() {
    ! is_left_out "$2" || return 0
    besides="$besides $2"
    lane=$1 name=$2
    shift 2
    rm -f "$logs/$name.result"
    # Children inherit the subshell's priority, and the lock.
    (flock 9 && lower_priority && run "$name" "$@") 9>"$logs/$lane.lock" &
}
await() { until [ -s "$logs/$1.result" ]; do sleep 1; done; }

# run NAME COMMAND...: runs the command with its output in a log, and records its result, duration and processor time.
run() {
    name=$1 begun=$(date +%s) result=0
    shift
    (trap 'times >"$logs/$name.times"' EXIT && "$@") >"$logs/$name.log" 2>&1 || result=1
    busy=$(awk -F '[ms ]+' '{ sum += 60 * ($1 + $3) + $2 + $4 } END { printf "%d", sum }' "$logs/$name.times")
    echo "$result $(($(date +%s) - begun)) $busy" >"$logs/$name.result"
}

# report NAME: says how many tests its command passed, or counts it as one test.
report() {
    log=$logs/$1.log
    read -r result seconds busy <"$logs/$1.result"
    good=$(grep '^✔ Test .* passed after' "$log" | grep -vc '^✔ Test \(run with\|case\) ' || true)
    bad=$(grep '^✘ Test .* failed after' "$log" | grep -vc '^✘ Test \(run with\|case\) ' || true)
    # Something that it needs is missing, unless its reason says otherwise: some tests make no sense for root.
    bad=$((bad + $(grep -a '^➜ \(Suite\|Test\) .* skipped' "$log" | grep -avc 'skipped: "not applicable: ' || true)))
    # Its filters have matched nothing.
    bad=$((bad + $(grep -ac '^✔ Test run with 0 tests' "$log" || true)))
    left=$(grep -ac '^➜ Test .* skipped: "not applicable: ' "$log" || true)
    [ $((good + bad + left)) != 0 ] || good=$((1 - result))
    if [ "$result" = 1 ] && [ "$bad" = 0 ]; then bad=1; fi
    passed=$((passed + good)) failed=$((failed + bad)) skipped=$((skipped + left)) reported="$reported $1=$seconds/$busy"
    grep '^measured: ' "$log" || true
    [ "$bad" = 0 ] || failures="$failures $1"
    say "   $good passed, $bad failed, $left skipped, $seconds s"
}

# report_besides: waits for the commands that `beside` started, and reports them.
report_besides() {
    wait
    for name in $besides; do say "== $name" && report "$name"; done
}

# end_tests: prints the summary, and fails if a test did. It comes last, because a CI service may keep only the end of the output.
end_tests() {
    for name in $failures; do
        say "== $name FAILED, see $logs/$name.log"
        tail -n 25 "$logs/$name.log"
        say ...
        grep -a '^✘\|^➜\|error:\|^===\|FAILED' "$logs/$name.log" | uniq | head -n 40
    done
    say "seconds elapsed/on a processor:$reported" | fold -sw 160
    [ "$skipped" = 0 ] || say "$skipped skipped, because this machine or user cannot run them"
    say "$passed passed, $failed failed${failures:+ (in$failures)}"
    [ "$failed" = 0 ]
}

# build: builds programs and tests, unless another part has done so. A failed build counts as a failed test.
#
# Only the store's programs are waited for. Their targets must be compiled one after the other, which leaves half a machine
# idle, and so do most tests. Everything else is compiled in those gaps.
build() {
    [ -z "$is_built" ] || return 0
    is_built=1
    beside install install install_tools
    case "$parts" in *" build "* | *" console "* | *" deployment "* | *" etcd "* | *" http "* | *" kubernetes "* | *" library "* | *" s3 "* | *" security "*)
        beside nio build-nio after install build_nio --build-tests ;;
    esac
    part build build_store
    [ ! -d .build/release ] || { link_beside skein-gateway && link_beside skein-s3 && link_beside skein-operator; }
    # The parts that need SwiftNIO come before those that need these tests.
    beside tests build-tests after build-nio build_store --build-tests
    await install
    # The lane must be taken before anything queues behind the build.
    sleep 1
    case "$parts" in *" unit "*) beside tests unit store_tests --skip '^ProcessTests\.' --skip "$timed_tests" ;; esac
}

# after NAME COMMAND...: leaves the idle time to NAME first, if `beside` has started that.
after() {
    case "$besides " in *" $1 "*) await "$1" ;; esac
    shift
    "$@"
}

# install_tools: installs what the parts' tools need, which would otherwise delay each part.
install_tools() {
    for tool in $parts; do
        case "$tool" in
            deployment) install_tool deployment lint && install_tool deployment haproxy ;;
            http) need promtool prometheus ;;
            *) [ ! -f "Tests/Tools/$tool.sh" ] || install_tool "$tool" ;;
        esac || return
    done
}
# install_tool TOOL [OPTION...]: `prepare` without the programs. In a new shell, because `set -e` has no effect below `run`.
install_tool() { sh -c '. scripts/lib.sh; need_programs() { :; }; prepare "$@"' "$root/scripts/test" "$@"; }

# store_tests OPTION..., nio_tests OPTION...: run Swift tests as soon as they are built. Not through `swift test`, which takes
# ten seconds to start, and runs only once at a time.
store_tests() { await build-tests && swift_tests .build "$@"; }
nio_tests() { await build-nio && swift_tests "$nio_build" "$@"; }
swift_tests() {
    bundle=$1/release/skeinPackageTests.xctest
    shift
    "$bundle" --testing-library swift-testing --skip "$(slow_pattern "$name")" "$@"
}
# The unit tests that look at a real clock. All others can wait for idle time.
timed_tests='^(ServerTests|UVTests)\.'

# play_scenarios: two at a time, because they are often the last thing that runs.
play_scenarios() {
    "$simulator" --list | cut -d ' ' -f 1 | grep -vxE "$(slow_pattern simulation-scenarios)" >"$logs/scenarios.list" &&
        xargs -n 1 -P 2 "$simulator" 1 --once --scenario <"$logs/scenarios.list"
}

# sanitize KIND: runs the tests of the libuv wrappers, which manage memory by hand, with a sanitizer.
sanitize() { await "build-$1" && ".build/$1/debug/skeinPackageTests.xctest" --testing-library swift-testing; }
build_sanitized() {
    beside sanitizers "build-$1" env SKEIN_ONLY=UVTests $fast swift build --build-tests --scratch-path ".build/$1" --sanitize="$1"
}
