"""The measurements. Each section returns what JSON can hold. A comparison is a map from loads to servers to rounds, with Skein first."""

import argparse
import contextlib
import os
import time
from typing import NamedTuple

from Tests.System.harness.loading import load
from Tests.System.harness.nodes import Redis, cpu_seconds, newer_server, resident
from Tests.System.harness.resp import call, info
from .. import etcd as etcd_bench
from .. import failover as failover_bench
from .. import tiering as tiering_bench
from ..growth import capacity as capacity_bench
from ..growth import throughput
from ..growth.workloads import WORKLOADS
from ..loading import skein, wait
from ..memory import KINDS
from ..tiering import fill_by_mset, result, start_load, wait_until_idle
from ..timed import take_turns
from .pages import FOLLOWER, USUAL

VALUE_BYTES = 64
# The clients, the percentage of reads, and the length of a pipeline.
LOADS = {"SET, 1 client": (1, 0, 1), "SET": (50, 0, 1), "SET, pipelined": (50, 0, 16), "script": (50, 0, 1),
         "GET": (50, 100, 1), "GET, pipelined": (50, 100, 16)}


class Server(NamedTuple):
    """`write` is keyload's name for the way to write."""
    port: int
    pids: list
    write: str = "set"


def changed(options, **more):
    return argparse.Namespace(**vars(options) | more)


def named(runs, *metrics):
    """Gives names to the metrics of `take_turns`."""
    return {getattr(server, "name", server): [dict(zip(metrics, run)) for run in rounds] for server, rounds in runs.items()}


def start_skein(cleanup, options, count, *directives):
    cluster, port, _ = skein(options, *directives, nodes=count)
    cleanup.callback(cluster.stop)
    return Server(port, cluster.pids()), cluster


def start_redis(cleanup, options, name, *directives):
    # Linux shares the processors among sessions first, and each node of Skein has one of its own.
    server = Redis("--hz", "10", *directives, parent=options.dir, binary=newer_server(name), start_new_session=True)
    cleanup.callback(server.stop)
    return Server(server.port, [server.process.pid])


def durable_redis(cleanup, options, name, appendfsync, replicas=0):
    # Rewrites are off in its favour. Skein's snapshots are not.
    directives = "--appendonly", "yes", "--appendfsync", appendfsync, "--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync-delay", "0"
    primary = start_redis(cleanup, options, name, *directives)
    others = [start_redis(cleanup, options, name, *directives, "--replicaof", "127.0.0.1", str(primary.port)) for _ in range(replicas)]
    for replica in others:
        wait(lambda: info(replica.port, "replication")["master_link_status"] == "up"
             and info(replica.port, "persistence")["aof_rewrite_in_progress"] == "0", "a replica of %s does not connect" % name)
    # With `always`, a replica syncs before it sends its acknowledgement, so WAIT is enough. WAITAOF would wait for a timer as well.
    return Server(primary.port, [server.pids[0] for server in (primary, *others)], "wait" if others and appendfsync == "always" else "set")


def compare(options, servers, labels):
    def measure(name):
        (port, pids, write), (clients, reads, pipeline) = servers[name], LOADS[label]
        # What one server has left unsynced must not delay the next one's syncs.
        os.sync()
        before = sum(map(cpu_seconds, pids))
        requests, rate, p50, p99 = result(start_load(port, clients, options.seconds, "uniform", 0, options.keys, reads, VALUE_BYTES,
                                                     pipeline, "script" if label == "script" else write))
        # A replica may apply its share later.
        wait_until_idle(pids)
        return rate, p50 / 1000, p99 / 1000, (sum(map(cpu_seconds, pids)) - before) * 1e6 / requests

    for server in servers.values():
        fill_by_mset(server.port, options.keys, VALUE_BYTES)
    rows = {}
    for label in labels:
        rows[label] = named(take_turns(options.rounds, list(servers), measure), "rate", "p50", "p99", "cpu")
    return rows


def one_node(cleanup, options):
    port, pid, _ = tiering_bench.kvrocks(cleanup, options, 300)
    return compare(options, {
        "Skein": start_skein(cleanup, options, 1)[0],
        "Redis": durable_redis(cleanup, options, "redis", "always"),
        "Valkey": durable_redis(cleanup, options, "valkey", "always"),
        "Kvrocks": Server(port, [pid]),
        USUAL: durable_redis(cleanup, options, "redis", "everysec")}, LOADS)


def three_nodes(cleanup, options):
    leader, cluster = start_skein(cleanup, options, 3)
    rows = compare(options, {
        "Skein": leader,
        FOLLOWER: leader._replace(port=cluster.nodes()[0][1]),
        "Redis": durable_redis(cleanup, options, "redis", "always", replicas=2),
        "Valkey": durable_redis(cleanup, options, "valkey", "always", replicas=2),
        USUAL: durable_redis(cleanup, options, "redis", "everysec", replicas=2)}, [label for label in LOADS if label != "script"])
    assert cluster.nodes()[-1][1] == leader.port, "another node has become the leader"
    return rows


def etcd(_, options):
    return {"%s, %d client%s" % (name, clients, "s" * (clients > 1)): named(runs, "rate", "p99", "cpu")
            for name, clients, runs in etcd_bench.loads(changed(options, loads="put,range,watch"))}


def failover(_, options):
    """Each round's pause in milliseconds, and the writes that failed where the client does not give up by itself."""
    rows = {}
    with contextlib.ExitStack() as cleanup:
        cluster = failover_bench.FailingCluster(changed(options, nodes=3, base_port=None))
        cleanup.callback(cluster.stop)
        for way, label in ("kill", "Skein, kill -9"), ("stop", "Skein, clean shutdown"):
            pauses, errors = zip(*(failover_bench.play(cluster, way) for _ in range(2 * options.rounds + 1)))
            rows[label] = {"pauses": pauses, "errors": sum(map(len, errors))}
    for name, label in ("Skein", "Skein's etcd API, kill -9"), ("etcd", "etcd, kill -9"):
        rows[label] = {"pauses": etcd_bench.pauses_of(name, options)}
    return rows


def growth(_, options):
    options = changed(options, **options.growth)
    return {label: throughput.measure(test, options) for test, (label, _) in WORKLOADS.items()}


def capacity(_, options):
    return capacity_bench.measure(changed(options, **options.growth))


def memory(_, options):
    """Resident bytes per key, beyond those of the empty server. For the etcd API, megabytes per member."""
    def bytes_per_key(name, commands):
        with contextlib.ExitStack() as cleanup:
            port, (pid,), _ = (start_skein(cleanup, options, 1, "--raft-log-cache", "1mb")[0] if name == "Skein"
                               else start_redis(cleanup, options, name.lower()))
            empty = resident(pid)
            load(port, commands(0, options.memory_keys))
            time.sleep(options.seconds)
            assert int(call(port, "DBSIZE")[1:]) >= options.memory_keys
            return (resident(pid) - empty) / options.memory_keys

    return {"keys": {label: {name: [{"bytes": bytes_per_key(name, commands)}] for name in ("Skein", "Redis", "Valkey")}
                     for label, commands in KINDS.values()},
            "etcd": {name: dict(zip(("resident", "mapped", "peak"), etcd_bench.memory_of(name, changed(options, megabytes=options.etcd_megabytes))))
                     for name in etcd_bench.CONTENDERS}}


def tiering(cleanup, options):
    cases = {"95 % reads, cached": (True, 95), "95 % reads, uncached": (False, 95), "50 % reads, uncached": (False, 50)}
    results = tiering_bench.zipf_loads(cleanup, changed(options, engines=["rocksdb"], seconds=2 * options.seconds), cases.values(),
                                       options.tiered_keys, options.tiered_megabytes, warm_up_seconds=4 * options.seconds)
    return {label: {name: [{"rate": rate, "p50": p50 / 1000, "p99": p99 / 1000, "cpu": cpu, "resident": megabytes}
                           for rate, p50, p99, cpu, _, megabytes in runs[key]] for name, key in (("Skein", "rocksdb"), ("Kvrocks", "kvrocks"))}
            for label, runs in zip(cases, results)}
