"""Loads in cluster mode, and a Valkey Cluster to compare with."""

import subprocess

from Tests.System.harness.nodes import Redis, free_port, newer_server, spawn
from Tests.System.harness.resp import call, info, log_in
from .loading import wait
from .throughput import VALUE
from .tiering import KEYLOAD, build_keyload
from .timed import KEYS, TimedContender, Workload

SLOTS, COPIES = 16384, 3


def benchmark(port, test):
    """`redis-benchmark --cluster`, which learns the masters from `port`. It puts a tag of a slot of each client's master into the key."""
    command = [test, "tagged:{tag}"] + [VALUE] * (test == "set")
    return Workload(command, start=lambda cleanup, clients, errors: [spawn(
        cleanup, "redis-benchmark", "--cluster", "-p", str(port), "-c", str(clients), "-n", "2000000000", "--csv", *command,
        stdout=subprocess.DEVNULL, stderr=errors)])


class ValkeyCluster(TimedContender):
    """Masters with two replicas each, all with appendfsync always. `ports` are the masters'."""

    def __init__(self, cleanup, options, count):
        servers = []
        for _ in range(count):
            bus = free_port()
            servers.append(Redis("--cluster-enabled", "yes", "--cluster-port", str(bus), "--appendonly", "yes", "--appendfsync", "always",
                                 "--auto-aof-rewrite-percentage", "0", "--hz", "10", "--repl-diskless-sync-delay", "0",
                                 parent=options.dir, binary=newer_server("valkey"), start_new_session=True))
            cleanup.callback(servers[-1].stop)
            log_in(servers[0].port).ok("CLUSTER", "MEET", "127.0.0.1", servers[-1].port, bus)
        masters = servers[:count // COPIES]
        super().__init__("Valkey Cluster", None, [server.port for server in masters], [server.process.pid for server in servers])
        self.slots = [(SLOTS * at // len(masters), SLOTS * (at + 1) // len(masters) - 1) for at in range(len(masters))]
        for master, slots in zip(masters, self.slots):
            log_in(master.port).ok("CLUSTER", "ADDSLOTSRANGE", *slots)
        for at, replica in enumerate(servers[len(masters):]):
            name = call(masters[at % len(masters)].port, "CLUSTER", "MYID")[1:]
            wait(lambda: call(replica.port, "CLUSTER", "REPLICATE", name) == b"+OK"
                 and info(replica.port, "replication")["master_link_status"] == "up", "a replica of Valkey does not connect")
        wait(lambda: all(b"cluster_state:ok" in call(server.port, "CLUSTER", "INFO") for server in servers), "Valkey Cluster is not ready")
        build_keyload()

    def workload(self, test):
        """redis-benchmark cannot follow a write with WAIT, so keyload sends those to each master."""
        def start(cleanup, clients, errors):
            return [spawn(cleanup, KEYLOAD, *map(str, (port, clients // len(self.ports), 3600, "uniform", 0, KEYS, 0, len(VALUE), 1, "wait", *slots)),
                          stdout=subprocess.DEVNULL, stderr=errors) for port, slots in zip(self.ports, self.slots)]
        return Workload(["set"], start=start) if test == "set" else benchmark(self.port, test)
