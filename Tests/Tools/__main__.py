"""usage: python3 -m Tests.Tools SUBCOMMAND [OPTION...]

scripts/test, scripts/bench and scripts/check run these subcommands after installing and building what they need.
"""

import pkgutil
import sys

# A module is imported only when it runs, because some need packages from PyPI.
SUBCOMMANDS = {
    "applications": ("applications.main:main", "Celery, RQ, Django and other applications on a cluster"),
    "archive": ("archive.main:main", "the archive, restores to a point in time, standbys, and their runbooks"),
    "bench": ("bench.throughput:main", "throughput and latency, compared with redis-server"),
    "bench --archive": ("bench.archive:main", "what archiving costs writes, and how long a restore takes"),
    "bench --console": ("console.cost:main", "what an open console costs a node"),
    "bench --etcd": ("bench.etcd:main", "three nodes against three members of etcd: throughput, failover and memory"),
    "bench --eviction": ("bench.eviction:main", "the hit rate under a Zipf load, compared with redis-server"),
    "bench --export": ("bench.exporting:main", "what a Redis replica and the export of large values cost"),
    "bench --failover": ("bench.failover:main", "how long a client waits when the leader is lost"),
    "bench --groups-table": ("bench.tables:groups_table", "sixteen groups against one"),
    "bench --growth": ("bench.growth:main", "what clients notice while nodes join, leave and die"),
    "bench --http": ("bench.gateway:main", "requests per second through the HTTP gateway"),
    "bench --import": ("bench.importing:main", "skein import against redis-cli --pipe, and on damaged files"),
    "bench --joins": ("bench.joins:main", "many growths from three nodes to five, which must all finish"),
    "bench --listing": ("bench.listing:main", "the cost of the ordered index"),
    "bench --mixed": ("bench.mixed:main", "pipelines that alternate reads and writes"),
    "bench --nodes-table": ("bench.sizes:main", "a cluster that grows to twelve nodes against three, each with the same share of a core"),
    "bench --overload": ("bench.overload:main", "open-loop load beyond the nodes' capacity"),
    "bench --queues": ("bench.queues:main", "Sidekiq while the cluster grows; WATCH beside heavy writes"),
    "bench --redis-table": ("bench.tables:redis_table", "one node against the faster of Redis and Valkey"),
    "bench --report": ("bench.report.main:main", "every result in the README and in docs/benchmarks.md"),
    "bench --resizing": ("bench.resizing:main", "three nodes to nine and back, sixteen groups to one; then against a fresh cluster"),
    "bench --scale": ("bench.scale:main", "the cost of many groups, and of a lost node"),
    "bench --security": ("bench.security:main", "the cost of TLS and of encryption at rest"),
    "bench --sharding": ("bench.sharding:main", "waiting workers and long transactions over groups; I/O threads"),
    "bench --storage": ("bench.storage:main", "memory, snapshots, restarts and large values"),
    "bench --tiering": ("bench.tiering:main", "data larger than memory: resident size, latency, and a comparison with Kvrocks"),
    "bench --transfers": ("bench.transfers:main", "cross-group transactions while nodes are killed"),
    "check": ("check:main", "imports, forbidden words and misplaced files"),
    "clients redis-py": ("clients.redis_py:main", "the examples of docs/clients.md, also while nodes are killed"),
    "clients cluster": ("clients.redis_cluster:main", "the same for clients of Redis Cluster"),
    "console": ("console.main:main", "the console in Chromium, the admin API, watches, traces and the command line"),
    "console --pictures": ("console.pictures:main", "screenshots of the console"),
    "coverage": ("coverage:main", "line coverage by target"),
    "defaults": ("defaults.main:main", "the README's promises beside copied directories, frozen nodes, partitions, growth and repair"),
    "deployment lint": ("deployment.lint:main", "the files for systemd, Docker, Kubernetes and Helm"),
    "deployment render": ("deployment.lint:rewrite", "renders conf/kubernetes/skein.yaml from the chart, then lints"),
    "deployment haproxy": ("deployment.haproxy:main", "HAProxy in front of a cluster that loses nodes"),
    "deployment package": ("deployment.debian:main", "installs the Debian package, and runs a node from it"),
    "deployment tutorial": ("deployment.tutorial:main", "the commands of docs/tutorial.md, on four imitated machines"),
    "deployment image": ("deployment.image:main", "builds the container image without an engine, and runs a cluster from it"),
    "differential": ("differential.main:main", "random commands, with every reply compared with redis-server's"),
    "documents": ("documents.main:main", "JSON and Bloom filters: redis-py's tests, a model, hostile input and costs"),
    "etcd": ("etcd.main:main", "the etcd API, compared with etcd, and used by etcdctl, Kubernetes and Patroni"),
    "formats": ("formats:main", "the data directories, backups and archives of earlier versions can still be read"),
    "fuzz": ("fuzz.main:main", "coverage-guided fuzzing of the parsers of JSON documents and Bloom filters"),
    "hostile": ("hostile.scripting:main", "Lua scripts that try to crash, stall or take over a node"),
    "hostile --memory": ("hostile.memory:main", "commands that allocate more than the nodes have"),
    "hostile --partition": ("hostile.partition:main", "a node that reaches the leader only through another node"),
    "hostile --sanitized": ("hostile.sanitized:main", "the hostile scripts under AddressSanitizer"),
    "kubernetes": ("kubernetes.main:main", "the operator on a real control plane, with a kubelet of ours"),
    "migration": ("migration.main:main", "import, export, eviction, tracking and newer commands, with real Redis and Valkey"),
    "mutate": ("mutate:main", "deliberate bugs that the simulator must find"),
    "regions": ("regions.main:main", "clusters over regions whose links are slow, lossy or cut"),
    "resizing": ("resizing.main:main", "clusters that grow, shrink and merge groups under load and kills; their backups and recovery"),
    "s3": ("s3:main", "the S3 client against MinIO: conditional writes, faults, credentials and TLS"),
    "search": ("search.main:main", "secondary indexes: client libraries and their tests, a model, faults, hostile input and costs"),
    "security": ("security.main:main", "attacks on all ports; TLS, users, tokens and encrypted files"),
    "security --fuzz": ("security.fuzzing:main", "random tokens, headers, paths and bodies for the HTTP gateway, without a login"),
    "soak": ("soak.main:main", "two hours with every feature on, under faults: no anomaly, no crash and no leak"),
    "tiering": ("tiering:main", "nodes with more data than memory: snapshots, damage, full disks and a change of engine"),
    "torture": ("torture:main", "five real nodes under load, with injected faults"),
    "upgrade": ("upgrade:main", "a rolling upgrade under load"),
    "verify": ("verify.main:main", "skein verify: on Skein under faults, on Redis with Sentinel, and when it is interrupted"),
}


def main():
    words = sys.argv[1:]
    for count in 2, 1:
        name = " ".join(words[:count])
        if name in SUBCOMMANDS:
            del sys.argv[1:1 + count]
            return pkgutil.resolve_name("%s.%s" % (__package__, SUBCOMMANDS[name][0]))()
    print(__doc__)
    for name in [name for name in SUBCOMMANDS if name.split()[:1] == words[:1]] or SUBCOMMANDS:
        print("  %-21s %s" % (name, SUBCOMMANDS[name][1]))
    return 0 if {"-h", "--help"} & set(words) else 2


sys.exit(main())
