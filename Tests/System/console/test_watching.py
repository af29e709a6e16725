"""/api/watch, while leaders are killed and groups split."""

import json
import threading
import time

from ..harness import wait
from ..harness.resp import Client, Error
from .support import GONE, gateway_cluster


def events(response):
    """Yields the (name, data, id) of server-sent events. The name is None if only the id has moved."""
    fields = {}
    for line in response:
        if line == b"\n":
            yield fields.get("event"), json.loads(fields.get("data", "null")), fields.get("id")
            fields = {}
        elif line.endswith(b"\n"):
            name, _, value = line[:-1].decode().partition(": ")
            fields[name] = value


def read(gateway, query, position=None):
    """The events of a stream that ends as soon as it has caught up, and its last id."""
    with gateway.open("GET", "/api/watch?timeout=1&" + query, headers={"Last-Event-ID": position} if position else {}) as response:
        found = list(events(response))
    return [(name, data) for name, data, _ in found if name not in (None, "ready")], found[-1][2]


class Watcher(threading.Thread):
    """Like a browser's EventSource, but it takes the next gateway whenever its stream ends."""

    def __init__(self, site, gateways, prefix):
        super().__init__(daemon=True)
        self.gateways, self.prefix, self.position, self.values, self.others = gateways, prefix, None, {}, []
        self.connections, self.paused_until, self.is_stopped = 0, 0, False
        site.cleanup.callback(setattr, self, "is_stopped", True)
        self.start()
        wait(lambda: self.position, "the watch has begun")

    def run(self):
        while not self.is_stopped:
            time.sleep(max(0.1, self.paused_until - time.monotonic()))
            self.connections += 1
            try:
                gateway = self.gateways[self.connections % len(self.gateways)]
                with gateway.open("GET", "/api/watch?prefix=" + self.prefix, headers={"Last-Event-ID": self.position or ""}) as response:
                    for name, data, self.position in events(response) if response.status == 200 else []:
                        if name == "change":
                            self.values.setdefault(data["key"], []).append(int(data["value"]))
                        elif name in ("gap", "flush"):
                            self.others.append(data)
                        # This leaves in the middle of a batch.
                        if self.paused_until > time.monotonic() or self.is_stopped:
                            break
            except GONE:
                pass


class Increments(threading.Thread):
    """1000 INCRs a second on 200 keys. It catches up after a failover."""

    def __init__(self, port):
        super().__init__(daemon=True)
        self.port, self.count, self.is_stopped, self.begun = port, 0, False, time.monotonic()
        self.start()

    def run(self):
        client = Client(self.port)
        while not self.is_stopped:
            due = min(1000, int(1000 * (time.monotonic() - self.begun)) - self.count)
            self.count += sum(not isinstance(reply, Error) for reply in client.many([["INCR", "w:%d" % ((self.count + at) % 200)] for at in range(due)]))
            time.sleep(0.02)


def test_failovers(site):
    cluster = gateway_cluster(site, 3, "initial-groups 2", "auto-split no")
    api, client = cluster.gateways[0], site.client(cluster.base)
    steady, roaming = Watcher(site, cluster.gateways[:1], "w:"), Watcher(site, cluster.gateways, "w:")
    load = Increments(cluster.base)
    site.cleanup.callback(setattr, load, "is_stopped", True)
    for round, node in enumerate([2, 3, 2]):
        wait(lambda: api("status")["safe_to_stop_a_node"], "all replicas are in sync", seconds=60)
        if round == 1:
            roaming.paused_until = time.monotonic() + 10
        api.change("POST groups/%d/split" % (round + 1))
        wait(lambda: api("status")["safe_to_stop_a_node"], "the new group is in sync", seconds=60)
        api.change("POST groups/%d/transfer" % (round + 1), {"node": "n%d" % node})
        # It then restarts from a snapshot that is newer than the paused watcher's position.
        site.client(cluster.ports[node - 1])("SAVE")
        cluster.kill(node)
        time.sleep(2)
        cluster.start()
    wait(lambda: time.monotonic() > roaming.paused_until, "the pause is over")
    load.is_stopped = True
    load.join()
    rate = load.count / (time.monotonic() - load.begun)
    assert rate > 900, rate
    keys = ["w:%d" % number for number in range(200)]
    expected = {key: list(range(1, int(value) + 1)) for key, value in zip(keys, client("MGET", *keys))}
    for watcher in steady, roaming:
        wait(lambda: sum(map(len, list(watcher.values.values()))) >= sum(map(len, expected.values())) or watcher.others, "the watcher has caught up", seconds=60)
        assert watcher.others == []
        assert watcher.values == expected
    # A gateway goes on serving its streams for some seconds after its node was killed, so only the pause is sure to end one.
    assert roaming.connections > 1
    print("%d changes at %d a second, 3 leaders killed, 3 splits, %d connections" % (load.count, rate, roaming.connections))


def test_gaps(site):
    cluster = gateway_cluster(site, 1, "initial-groups 2", "watch-history-time 4000", "watch-history-size 64kb")
    gateway, client = cluster.gateways[0], site.client(cluster.base)
    _, start = read(gateway, "prefix=a")
    client.many([["SET", "b", 1], ["SET", b"a\xff", "v"], ["HSET", "a{1}", "f", 1], ["SET", "a{1}", "x" * 2000, "PX", 1]])
    found, position = read(gateway, "prefix=a", start)
    assert [data["event"] for _, data in found if data["key"] == "a{1}"] == ["hset", "set", "expire", "expired"]
    assert [{**data, "revision": 0} for _, data in found if data["value"]] == [dict(event="set", key="Yf8=", value="dg==", encoding="base64", revision=0)]
    client.many([["SET", "a{1}", 1], ["RENAME", "a{1}", "a{1}2"]])
    found, position = read(gateway, "prefix=a", position)
    assert [data["event"] for _, data in found] == ["set", "rename_from", "rename_to"]
    client("FLUSHALL")
    found, position = read(gateway, "prefix=a", position)
    assert [(name, data["slots"]) for name, data in found] == [("flush", "0-8191"), ("flush", "8192-16383")]

    # Too many changes in one group.
    client.many([["SET", "a{1}", "x" * 1000]] * 100)
    found, position = read(gateway, "prefix=a", position)
    assert [(name, data["slots"]) for name, data in found] == [("gap", "8192-16383")]
    # Too late.
    time.sleep(5.5)
    for number in range(3):
        client("SET", "a{1}", number)
    found, position = read(gateway, "prefix=a", position)
    assert [(name, data["slots"]) for name, data in found if data["slots"] != "0-8191"] == [("gap", "8192-16383")]
    client("SET a{1} again")
    assert [data["value"] for name, data in read(gateway, "prefix=a", position)[0] if name == "change"] == ["again"]
    # Another cluster's position.
    assert [name for name, _ in read(gateway, "prefix=a", "zz-0.1")[0]] == ["gap", "gap"]
