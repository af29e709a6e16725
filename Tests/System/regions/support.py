"""What the tests share: a cluster over regions, and measurements with their limits."""

import contextlib
import json
import os
import re
import statistics
import time

from ..harness import SERVER, TOOL, nodes, resp, run, same, wait
from ..harness.resp import Client


def times_ms(action, count):
    times = []
    for _ in range(count):
        begun = time.monotonic()
        action()
        times.append(1000 * (time.monotonic() - begun))
    return times


def write_ms(node, count):
    client = node.client()
    return times_ms(lambda: same(client("SET k v"), "OK"), count)


class Limits:
    """Holds measurements to their limits. A miss fails the test at its end, so that the other measurements are still taken.

    The long form has the promised limits. The short form runs on a busy machine, so it has a limit only where a miss shows
    a wrong mechanism, such as another round trip between regions."""

    def __init__(self, is_long):
        self.is_long, self.misses = is_long, []

    def measured(self, text, holds=True):
        print("measured: " + text)
        if not holds:
            self.misses.append(text)

    def at_most(self, what, value, unit, long, short=None):
        if limit := long if self.is_long else short:
            self.measured("%s: %g %s (at most %g)" % (what, round(value, 2), unit, limit), value <= limit)

    def latency(self, what, times, long, short):
        """On a busy machine only the fastest of the `times` tells how often a request crosses between regions."""
        name, value = ("median", statistics.median(times)) if self.is_long else ("fastest", min(times))
        self.at_most("%s, %s" % (what, name), value, "ms", long, short)

    def at_least(self, what, value, unit, long):
        if self.is_long:
            self.measured("%s: %g %s (at least %g)" % (what, round(value, 2), unit, long), value >= long)


class RegionalNode:
    """Its region is the first letter of its name. Calling it sends a command from that region."""

    def __init__(self, cluster, name, port):
        self.cluster, self.name, self.region, self.port, self.process = cluster, name, name[0], port, None
        self.dir = os.path.join(cluster.dir, name)

    def inside(self):
        return self.cluster.network.inside(self.region)

    def start(self):
        # With a session of its own it gets a full share of a busy processor, but no Ctrl-C. So it ends with this thread.
        with self.inside(), open(self.dir + ".log", "a") as log:
            self.process = nodes.spawn(self.cluster.cleanup, "setpriv", "--pdeathsig", "KILL", SERVER, self.dir + ".conf",
                                       stdout=log, stderr=log, start_new_session=True)

    def check(self):
        assert not self.process or self.process.poll() is None, "%s has ended by itself:\n%s" % (self.name, self.log()[-2000:])

    def kill(self):
        self.check()
        self.process.kill()
        self.process.wait()
        self.process = None

    def client(self, consistency=None):
        with self.inside():
            client = Client(self.port)
        self.cluster.cleanup.callback(client.connection.close)
        if consistency:
            same(client("SKEIN.CONSISTENCY " + consistency), "OK")
        return client

    def __call__(self, *words):
        with contextlib.closing((client := self.client()).connection):
            return client(*words)

    def info(self, section):
        with self.inside():
            return resp.info(self.port, section)

    def table(self, command):
        with self.inside():
            return resp.table(self.port, command)

    def tool(self, *words, code=0):
        with self.inside():
            return run(TOOL, *words, "-p", self.port, code=code)

    def log(self):
        with open(self.dir + ".log", errors="replace") as file:
            return file.read()


class RegionalCluster:
    """Founds a cluster of the nodes in `names`, such as "a1 a2 b1", and waits until it has settled. `directives` are lines of
    all configuration files, and `own` has further lines by node. The first node is the one that is asked about the cluster."""

    def __init__(self, site, names, *directives, round_trip_ms=50, own=None):
        self.cleanup, self.dir = site.cleanup, nodes.new_directory("cluster-", site.dir)
        self.nodes = [RegionalNode(self, name, port) for port, name in enumerate(names.split(), nodes.free_base_port(len(names.split())))]
        self.first, ports = self.nodes[0], {}
        for node in self.nodes:
            ports.setdefault(node.region, []).extend([node.port, node.port + 10000])
        self.network = site.network_type(site.cleanup, ports)
        self.network.shape(round_trip_ms)
        if "tls-cluster yes" not in directives:
            secret = os.path.join(self.dir, "cluster.secret")
            run(TOOL, "secret", "new", secret)
            directives = "cluster-secret-file " + secret, *directives
        members = ",".join("%s=%s:%d" % (node.name, self.network.address(node.region), node.port + 10000) for node in self.nodes)
        for node in self.nodes:
            with open(node.dir + ".conf", "w") as file:
                print("node-name " + node.name, "region " + node.region, "port %d" % node.port, "dir " + node.dir,
                      "bind %s 127.0.0.1" % self.network.bind_address(node.region), "protected-mode no", "enable-debug-command yes",
                      "initial-cluster " + members, *directives, *(own or {}).get(node.name, []), sep="\n", file=file)
            node.start()
        self.settle()

    def __getitem__(self, name):
        return next(node for node in self.nodes if node.name == name)

    def configure(self, *words):
        same(self.first("CONFIG", "SET", *words), "OK", words)

    def groups(self):
        """SKEIN.GROUPS, with lists of nodes as `nodes`, `readers` and `leader`."""
        members = {line["number"]: self[line["name"]] for line in self.first.table("SKEIN.NODES")}
        return [group | {field: [members[number] for number in group.get(field, "").split(",") if number in members]
                         for field in ("nodes", "readers", "leader")} for group in self.first.table("SKEIN.GROUPS")]

    def regions(self, field):
        """For each group, the regions of those nodes, such as "aab"."""
        return ["".join(sorted(node.region for node in group[field])) for group in self.groups()]

    def obstacles(self, layout):
        for node in self.nodes:
            node.check()
            if (health := node("SKEIN.HEALTH WITHREASONS"))[0] != b"healthy":
                yield node.name, health
        yield from (group for group in self.first.table("SKEIN.GROUPS") if group["state"] != "settled" or group["leader"] == "0")
        yield from (step for step in self.first.table("SKEIN.BALANCE") if step["what"] != "notice")
        yield from ((field, self.regions(field)) for field in layout if set(self.regions(field)) != {layout[field]})

    def settle(self, **layout):
        """Waits until all is healthy, nothing is to move, and each group has the `regions` given, such as leader="a"."""
        try:
            wait(lambda: time.sleep(0.1) or not any(self.obstacles(layout)), "the cluster has settled", 60)
        except AssertionError as error:
            raise AssertionError("%s: %s" % (error, list(self.obstacles(layout)))) from None

    def elections(self):
        """The groups and terms in which some node has seen a leader."""
        return {found for node in self.nodes for found in re.findall(r" leader group=(\S+) term=(\d+)", node.log())}

    def status(self):
        return json.loads(self.first.tool("status", "-o", "json", code=None))

    def wait_for_readers(self):
        wait(lambda: time.sleep(0.1) or self.status()["verdict"] == "healthy", "the read replicas have caught up", 60)
