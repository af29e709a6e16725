# What `scripts/test etcd`, `scripts/bench --etcd` and `--report` need. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein skein-gateway
need_redis_cli
need openssl openssl faketime faketime pgrep procps curl curl unshare util-linux
need_pypi etcd --requirement "$root/Tests/Tools/etcd/requirements.txt"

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
    for type in "$@"; do say "$type [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main"; done >sources.list
    trixie update
}
unpack() {
    trixie download "$@"
    for package in *.deb; do dpkg-deb -x "$package" . && rm "$package"; done
}

[ -e "$unpacked/complete" ] || (
    enter_trixie deb
    unpack etcd-server etcd-client golang-etcd-server-dev
    touch complete
)

if [ "${1:-}" = --benchmark ]; then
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
    )
elif [ "${1:-}" != --client ]; then
    need_storage_engines
    # The short form does not run Patroni.
    [ "${SKEIN_SHORT:-}" = 1 ] && [ $# = 0 ] || need /usr/bin/pg_ctlcluster postgresql
    if command -v micromamba >/dev/null 2>&1; then need_kubernetes; fi
fi
