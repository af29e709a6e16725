"""Gigabytes of data, with default settings. The full size needs 24 GB of memory, 60 GB of disk and about an hour.

  values    one node beside Redis and Valkey with appendfsync always: loads random values of 1 KB, overwrites them, and restarts
            after kill -9 with a cold page cache. Skein also backs up and restores
  keys      the same with values of 16 bytes
  queues    job queues on three nodes, with and without other data
  cluster   three nodes under load: a snapshot with memory 85 % full, a rolling restart, the replacement of a wiped node, and growth
            to six nodes
  slow      a restart after slow commands
"""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import time

from Tests.System.harness import SERVER, TOOL, repeating, run, wait
from Tests.System.harness.cluster import Cluster
from Tests.System.harness.nodes import as_arguments, free_port, newer_server, peak_resident, spawn, written_bytes
from Tests.System.harness.resp import call, info, log_in
from Tests.System.harness.site import temporary_site
from Tests.System.harness.traffic import Traffic
from .options import new_parser
from .stalls import quantile
from .tables import ROWS
from .tiering import build_keyload, result, start_load
from .timed import TimedContender, medians_of, take_turns

CLIENTS, PIPELINE, SECONDS_MAX = 4, 250, 3600


def show(subject, step, text):
    print("%-7s %-24s %s" % (subject, step, text), flush=True)


def seconds_for(action):
    begun = time.monotonic()
    action()
    return time.monotonic() - begun


def disk_bytes(directory):
    return int(run("du", "-sB1", directory, code=None).splitlines()[-1].split()[0])


def fill(port, keys, size):
    return [result(start_load(port, CLIENTS, SECONDS_MAX, "scan", 0, keys, 0, size, PIPELINE))]


def overwrite(port, keys, size, requests):
    rounds = []
    while sum(each[0] for each in rounds) < requests:
        rounds.append(result(start_load(port, CLIENTS, 5, "uniform", 0, keys, 0, size, PIPELINE)))
    return rounds


class Server:
    """One node of Skein, Redis or Valkey."""

    def __init__(self, site, name, options):
        self.site, self.name, self.port, self.dir = site, name, free_port(), site.path("data")
        os.mkdir(self.dir)
        self.command = ([SERVER, *as_arguments(options.directive)] if name == "skein" else
                        [newer_server(name), "--save", "", "--appendonly", "yes", "--appendfsync", "always"])
        self.start()

    def start(self):
        with open(self.site.path("server.log"), "a") as log:
            self.process = spawn(self.site.cleanup, *self.command, "--port", str(self.port), "--dir", self.dir,
                                 stdout=log, stderr=subprocess.STDOUT, start_new_session=True)
        wait(lambda: self.process.poll() is not None or call(self.port, "SET", "probe", 1) == b"+OK", "it serves", SECONDS_MAX)

    def kill(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        os.sync()
        for path in filter(pathlib.Path.is_file, pathlib.Path(self.dir).rglob("*")):
            with open(path) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def restart(self, step="restart"):
        keys = call(self.port, "DBSIZE")
        self.kill()
        size = disk_bytes(self.dir)
        show(self.name, step, "%.1f s, from %.1f GB of files" % (seconds_for(self.start), size / 1e9))
        assert call(self.port, "DBSIZE") == keys

    def measure(self, step, size, load):
        """`load` returns results of keyload. Any error reply ends the benchmark."""
        waits, sizes, client, before = [], [0], log_in(self.port), written_bytes(self.process.pid)
        with repeating(lambda: waits.append(1000 * seconds_for(lambda: client.ok("SET", "probe", 1)))), \
                repeating(lambda: sizes.append(disk_bytes(self.dir)), 1):
            rounds = load()
        requests = sum(each[0] for each in rounds)
        show(self.name, step, "%.0f SET/s, %.2f bytes written per byte; another client: p99 %.1f ms, longest %.0f ms; peak memory %.1f GB, disk %.1f GB" % (
            requests / sum(each[0] / each[1] for each in rounds), (written_bytes(self.process.pid) - before) / requests / size,
            quantile(waits, 0.99), max(waits), peak_resident(self.process.pid) / 1e9, max(sizes) / 1e9))

    def back_up_and_restore(self):
        backups, keys = self.site.path("backups"), call(self.port, "DBSIZE")
        show(self.name, "backup", "%.1f s" % seconds_for(lambda: run(TOOL, "backup", backups, "-p", self.port)))
        self.kill()
        shutil.rmtree(self.dir)
        file = self.site.file("node.conf", "port %d\ndir %s\n" % (self.port, self.dir))
        show(self.name, "restore", "%.1f s, and %.1f s to start" % (
            seconds_for(lambda: run(TOOL, "restore", backups, "--config", file)), seconds_for(self.start)))
        assert call(self.port, "DBSIZE") == keys


def one_node(options, keys, size):
    print("%d values of %d bytes; %d clients with pipelines of %d" % (keys, size, CLIENTS, PIPELINE))
    for name in options.servers:
        with temporary_site(options.dir) as site:
            server = Server(site, name, options)
            server.measure("overwrite 100,000 keys", size, lambda: overwrite(server.port, 100_000, size, keys // 5))
        with temporary_site(options.dir) as site:
            server = Server(site, name, options)
            server.measure("load", size, lambda: fill(server.port, keys, size))
            server.measure("overwrite", size, lambda: overwrite(server.port, keys, size, keys * options.passes))
            server.restart()
            if name == "skein":
                server.back_up_and_restore()
            server.kill()


def slow_commands(options):
    with temporary_site(options.dir) as site:
        server = Server(site, "skein", options)
        fill(server.port, int(1e6 * options.scale), 1000)
        client = log_in(server.port)
        client.ok("JSON.SET", "d", "$", json.dumps([{"id": number, "n": 0, "text": "x" * 70} for number in range(10_000)]))
        server.restart()
        client, count, end = log_in(server.port), 0, time.monotonic() + 600 * options.scale
        while time.monotonic() < end:
            count += 1
            assert client("JSON.NUMINCRBY", "d", "$[?(@.id==7)].n", 1) == b"$[%d]" % count
        server.restart("after %d slow commands" % count)


@contextlib.contextmanager
def loaded_cluster(options):
    """Yields three nodes and the number of their keys."""
    keys = int(4e6 * options.scale)
    with temporary_site(options.dir) as site:
        cluster = Cluster(site, "maxmemory-policy allkeys-lru", *options.directive)
        show("skein", "load %d keys" % keys, "%.0f SET/s; %d groups" % (fill(cluster.port, keys, 1000)[0][1], len(cluster.groups())))
        yield cluster, keys


def compare_job_queues(options):
    """Uses a cluster of its own: the queues' keys are kept together, so a later growth would move only a fifth of the data."""
    with loaded_cluster(options) as (cluster, _), temporary_site(options.dir) as site:
        full, empty = [TimedContender("Skein", each, [node.port for node in each.nodes], [node.process.pid for node in each.nodes])
                       for each in (cluster, Cluster(site, *options.directive))]
        for label, workload in ROWS["multi"], ROWS["add-job"]:
            medians = medians_of(take_turns(5, [full, empty], lambda each: each.measure_for(1.5, workload, None)))
            show("skein", label, "%.0f/s, %.2f of an empty cluster's" % (medians[full][0], medians[full][0] / medians[empty][0]))


def save_with_full_memory(cluster):
    for node in cluster.nodes:
        log_in(node.port).ok("CONFIG", "SET", "maxmemory", int(info(node.port, "memory")["used_memory_dataset"]) * 100 // 85)
        call(node.port, "BGSAVE")
    wait(lambda: all(info(node.port, "persistence")["rdb_bgsave_in_progress"] == "0" for node in cluster.nodes), "all have saved", SECONDS_MAX)


def three_nodes(options):
    with loaded_cluster(options) as (cluster, keys):
        count = call(cluster.port, "DBSIZE")
        with contextlib.closing(Traffic(cluster, keys, options.rate)) as traffic:
            for step, action in {
                "snapshots, memory full": lambda: save_with_full_memory(cluster),
                "rolling restart": lambda: [traffic.restart(node) for node in cluster.nodes],
                "replace a wiped node": lambda: traffic.restart(cluster.nodes[1], wipes=True),
                "grow to six nodes": traffic.grow,
            }.items():
                seconds, (writes, longest, errors) = seconds_for(action), traffic.take()
                show("skein", step, "%.0f s at %.0f SET/s; longest pause %.0f ms; %d errors %s" % (
                    seconds, writes / seconds, 1000 * longest, len(errors), sorted(set(errors))[:3] or ""))
        show("skein", "groups", "; ".join("%.1f GB on nodes %s" % (int(group["bytes"]) / 1e9, group["nodes"]) for group in cluster.groups()))
        assert call(cluster.port, "DBSIZE") == count, "keys were evicted"


TESTS = {
    "values": lambda options: one_node(options, int(10e6 * options.scale), 1000),
    "keys": lambda options: one_node(options, int(20e6 * options.scale), 16),
    "queues": compare_job_queues, "cluster": three_nodes, "slow": slow_commands,
}


def main():
    parser = new_parser("--gigabytes", __doc__, directives=True)
    parser.add_argument("--tests", nargs="+", choices=TESTS, default=list(TESTS))
    parser.add_argument("--servers", nargs="+", choices=["skein", "redis", "valkey"], default=["skein", "redis", "valkey"])
    parser.add_argument("--scale", type=float, default=1, help="1 is 10 GB on one node, 20 million small keys, 4 GB on three nodes, and ten slow minutes")
    parser.add_argument("--passes", type=float, default=2, help="overwrites per key (2)")
    parser.add_argument("--rate", type=int, default=10_000, help="the most SETs a second during the cluster's operations (10000)")
    options = parser.parse_args()
    build_keyload()
    for test in options.tests:
        TESTS[test](options)
