# What each suite and tool needs. Sourced by `prepare` of scripts/lib.sh, with the name and the options as arguments.
# A suite may also set `workers`, the number of its tests that run at a time, and `launcher`, a command that starts pytest.
tests=$root/Tests/System

# need_sources NAME-VERSION...: unpacks source distributions into the virtual environment, because only they have a project's tests.
need_sources() {
    for source in "$@"; do
        [ ! -f "$place/$source/PKG-INFO" ] || continue
        # pip reads their metadata with hatchling.
        "$place/bin/pip" download --quiet --disable-pip-version-check --no-deps --no-binary :all: --no-build-isolation \
            --dest "$place" "${source%-*}==${source#*-}"
        tar -xzf "$place/$source.tar.gz" -C "$place"
    done
}
need_namespaces() { need nft nftables ip iproute2 unshare util-linux pkill procps; }
exec_in_private_network() { exec unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' sh "$@"; }
# need_references NAME...: installs servers from conda-forge, such as redis-7.4, now instead of during a test.
need_references() {
    PYTHONPATH=$root python3 -c 'import sys, Tests.System.harness.nodes as nodes; [nodes.newer_server(*name.split("-")) for name in sys.argv[1:]]' "$@"
}
is_short() { [ "${SKEIN_SHORT:-}" = 1 ]; }

# Debian 12 and conda-forge have only etcd 3.4, so Debian 13's packages are unpacked here. Nothing is installed.
unpacked=$root/.build/etcd-3.5
trixie() {
    apt-get -qq -o "Dir::Etc::SourceList=$unpacked/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$unpacked/lists" \
        -o "Dir::Cache=$unpacked" -o Dir::State::status=/dev/null -o "APT::Sandbox::User=$(id -un)" -o Acquire::Languages=none "$@"
}
# enter_trixie TYPE...: fetches the indexes of these types, deb and deb-src, and changes the directory.
enter_trixie() {
    mkdir -p "$unpacked/lists/partial"
    cd "$unpacked"
    mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' | grep -m 1 '/debian/$' || say http://deb.debian.org/debian)
    for type in "$@"; do
        for release in trixie ${other_release:-}; do say "$type [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main"; done
    done >sources.list
    trixie update
}
unpack() {
    trixie download "$@"
    for package in *.deb; do dpkg-deb -x "$package" . && rm "$package"; done
}
need_etcd() {
    need_programs skein skein-gateway
    need_redis_cli
    need openssl openssl faketime faketime pgrep procps curl curl unshare util-linux
    need_pypi etcd --requirement "$tests/etcd/requirements.txt"
    [ -e "$unpacked/complete" ] || (enter_trixie deb && unpack etcd-server etcd-client golang-etcd-server-dev && touch complete)
}
# Debian 12 has Sidekiq 6. Sidekiq 7 uses another Redis client, and needs other settings.
need_sidekiq_7() (
    unpacked=$root/.build/sidekiq-7
    [ -e "$unpacked/complete" ] || { enter_trixie deb && unpack ruby-sidekiq ruby-redis-client ruby-connection-pool ruby-concurrent && touch complete; }
)
# Only Debian unstable has go-redis 9. Its version can change on any day, so CI does not depend on it.
need_go_redis() (
    unpacked=$root/.build/go-redis other_release=sid
    [ -e "$unpacked/complete" ] || {
        enter_trixie deb && unpack golang-1.24-go/trixie golang-1.24-src/trixie golang-github-redis-go-redis-dev \
            golang-github-cespare-xxhash-dev/trixie golang-github-dgryski-go-rendezvous-dev && touch complete
    }
)

# need_previous_release: builds the programs of 0.2 from this repository's history, once. That takes about a quarter of an hour.
need_previous_release() {
    previous=$root/.build/previous-release
    commit=d6e43677
    [ "$(cat "$previous/complete" 2>/dev/null)" != "$commit" ] || return 0
    say "building Skein 0.2"
    rm -rf "$previous"
    mkdir -p "$previous"
    git -C "$root" archive "$commit" | tar -x -C "$previous"
    env -u SKEIN_SERVER -u SKEIN_CI SKEIN_COMMIT="$commit" SKEIN_NIO_UNOPTIMIZED=1 sh -c \
        '. "$(dirname "$0")/lib.sh" && need_programs skein skein-gateway skein-s3 skein-operator' "$previous/scripts/build"
    echo "$commit" >"$previous/complete"
}

case "$1" in
    # The suite gets only idle CPU time, and can wait for minutes during a build.
    check | lint) need_to_build; need_linters; export SKEIN_SLOWDOWN=5 ;;
    mutate | sanitizers) need_to_build ;;
    unit) need_storage_engines; need_tests store ;;
    process | latency) need_programs skein skein-torture; need_tests store; need_redis_server; need_storage_engines; need faketime faketime ;;
    scenarios) need_programs skein-sim; workers=2 ;;
    simulation) need_programs skein-sim; need_tests store ;;
    library | http)
        need_programs skein skein-gateway
        need_tests nio
        need_redis_server
        need promtool prometheus openssl openssl curl curl faketime faketime
        is_short || [ "$1" = library ] || (need_schemathesis) ;;
    differential) need_storage_engines; case " $* " in *" --skein "* | *" --self-test "*) ;; *) need_programs ;; esac; workers=2 ;;
    budgets) need_programs; need valgrind valgrind ;;
    fuzzing) need_programs; need_references redis-7.4 redis; need_storage_engines; workers=5 ;;
    applications)
        need_programs
        need_redis_cli
        case " $* " in *" --self-test "*) need_redis_server ;; esac
        need sidekiq ruby-sidekiq haproxy haproxy php php-cli /usr/share/doc/php-redis php-redis
        need_sidekiq_7
        need_pypi applications --requirement "$tests/applications/requirements.txt"
        # arq needs an older redis-py than the others.
        arq=$tests/applications/arq.txt
        cmp -s "$arq" "$place/arq.txt" ||
            { rm -rf "$place/arq" && pip_install --no-warn-conflicts --requirement "$arq" --target "$place/arq" && cp "$arq" "$place"; }
        workers=3 ;;
    archive)
        need_programs skein
        need_redis_cli
        need faketime faketime
        case "$*" in *minio*) need_programs skein-s3 && need_minio ;; esac
        workers=3 ;;
    clients) need_programs; need_redis_cli; need_redis_py; is_short || need_go_redis; workers=2 ;;
    migration)
        need_programs skein
        need_redis_server
        need_references redis valkey
        need prometheus-redis-exporter prometheus-redis-exporter
        (need_redis_py)
        workers=2 ;;
    regions) need_programs skein; need redis-benchmark redis-tools ip iproute2 setpriv util-linux openssl openssl; workers=4 ;;
    s3) need_programs skein skein-s3; need_minio; need openssl openssl; workers=4 ;;
    security)
        need_programs skein skein-gateway
        need_redis_server
        need openssl openssl testssl testssl.sh faketime faketime pgrep procps ip iproute2 unshare util-linux
        (need_redis_py)
        workers=3 ;;
    tiering) need_programs skein; need_storage_engines; need_redis_server; workers=2 ;;
    verify) need_programs skein; need_redis_server; need_namespaces; workers=3 ;;
    console | pictures)
        need_programs skein skein-gateway
        need_redis_server
        need chromium chromium chromedriver chromium-driver pk12util libnss3-tools /usr/share/fonts/opentype/inter fonts-inter
        is_short || (need_schemathesis)
        need_pypi console --requirement "$tests/console/requirements.txt"
        workers=2 ;;
    defaults)
        need_programs skein
        need_namespaces
        need haproxy haproxy sidekiq ruby-sidekiq faketime faketime
        need_redis_py
        launcher=exec_in_private_network
        workers=3 ;;
    deployment | render)
        [ "$1" = render ] || need_programs skein skein-gateway skein-s3 skein-operator
        need_namespaces
        need systemd-analyze systemd haproxy haproxy openssl openssl curl curl /usr/bin/redis-cli redis-tools
        case "$*" in *long*) need umoci umoci crun crun && need_minio ;; esac
        need_pypi deployment-tools --requirement "$tests/deployment/requirements.txt" ;;
    documents)
        need_programs
        need_redis_cli
        need_pypi documents hatchling==1.33.0 pytest==9.2.0 pytest-asyncio==1.5.0 pytest-timeout==2.4.0 ujson==6.1.0
        need_sources redis-8.2.1
        workers=3 ;;
    etcd)
        need_etcd
        need_storage_engines
        is_short || need /usr/bin/pg_ctlcluster postgresql
        if command -v micromamba >/dev/null 2>&1; then need_kubernetes; fi
        workers=3 ;;
    etcd-benchmark)
        need_etcd
        [ -x "$unpacked/usr/bin/benchmark" ] || (
            say "building etcd's benchmark tool (two minutes)"
            enter_trixie deb deb-src
            unpack golang-1.24-go golang-1.24-src \
                $(trixie --no-install-recommends --simulate install golang-etcd-server-dev | awk '/^Inst golang-/ { print $2 }')
            trixie source --download-only etcd
            tar -xf etcd_*.orig.tar.* -C usr/share/gocode/src/go.etcd.io/etcd --strip-components 1 --wildcards '*/tools/benchmark'
            cd usr/share/gocode/src/go.etcd.io/etcd/tools/benchmark
            export GO111MODULE=off CGO_ENABLED=0 GOROOT="$unpacked/usr/lib/go-1.24" GOPATH="$unpacked/usr/share/gocode" GOCACHE="$unpacked/go-cache"
            "$GOROOT/bin/go" build -o "$unpacked/usr/bin/benchmark"
        ) ;;
    formats | record-formats | sharding) need_programs skein; need_redis_cli; workers=2 ;;
    upgrade) need_programs skein skein-gateway; need openssl openssl; need_etcd; need_previous_release ;;
    hostile) need_programs skein; need_redis_cli; need_namespaces; workers=2 ;;
    kubernetes | serve-kubernetes)
        need_programs skein skein-gateway skein-s3 skein-operator
        need_redis_cli
        need_minio
        need openssl openssl curl curl
        need_namespaces
        need_pypi kubernetes PyYAML==6.0.2
        need_kubernetes
        is_short || need_previous_release
        launcher="exec_python Tests.Tools serve-kubernetes"
        workers=4 ;;
    resizing) need_programs skein; need_redis_cli; need_redis_py; case "$*" in *long*) need sidekiq ruby-sidekiq ;; esac; workers=2 ;;
    search)
        workers=3
        need_programs skein
        need_redis_cli
        # CI runs none of the libraries, and only the model needs a package.
        if is_short; then
            need_pypi search-model "$(grep '^snowballstemmer==' "$tests/search/requirements.txt")"
            return
        fi
        need_pypi search-older --no-deps --requirement "$tests/search/older.txt"
        # mem0 works with neither of these two versions of RedisVL.
        need_pypi search-mem0 --no-deps redisvl==0.5.2 jsonpath-ng==1.18.0
        need_pypi search --no-deps --requirement "$tests/search/requirements.txt"
        need_sources redis-8.2.1 redis_om-1.2.0 ;;
    soak) need_namespaces; need_storage_engines; need_etcd ;;
    coverage) need_to_build; need_redis_server; need_storage_engines; need /usr/bin/faketime faketime ;;
    fuzz) need_to_build; need_programs ;;
    torture)
        [ -n "${SKEIN_TORTURE:-}" ] || build_products skein-server skein-torture >&2
        case " $* " in *storage-engine*) need_storage_engines >&2 ;; esac
        [ "$(id -u)" != 0 ] || need nft nftables ip iproute2 mkfs.ext4 e2fsprogs unshare util-linux >&2 ;;
    *) fail "there is no suite or tool $1" ;;
esac
