"""What the nodes remember: events, flushes and a day of metrics."""

import json
import os
import re
import struct
import subprocess
import time

from ..harness import TOOL, run, wait
from ..harness.marks import slow
from .support import Gateway, gateway_cluster, open_browser


def listed(port, *options):
    """The report of `skein events`."""
    done = subprocess.run([TOOL, "events", "-o", "json", "-p", str(port), *options], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def fields(events, kind, *names):
    return [[event["fields"].get(name) for name in names] for event in events if event["kind"] == kind]


def crc32c(data):
    table = list(range(256))
    for _ in range(8):
        table = [each >> 1 ^ 0x82F63B78 * (each & 1) for each in table]
    crc = 0xFFFFFFFF
    for byte in data:
        crc = table[crc & 255 ^ byte] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def append_history(cluster, node, records):
    """Adds a batch to the history file of a stopped node."""
    length = lambda count: bytes([count] if count < 128 else [count & 127 | 128, count >> 7])
    body = b"".join(length(len(record)) + record.encode() for record in records)
    with open("%s/node%d/history" % (cluster.dir, node), "ab") as file:
        file.write(struct.pack("<II", len(body), crc32c(body)) + body)


def test_flushes(site):
    cluster = gateway_cluster(site, 3, "initial-groups 4", "auto-split no")
    api, client = cluster.gateways[0], site.client(cluster.ports[1])
    client.many([["ACL", "SETUSER", "eve", "on", ">e", "~*", "+@all"], ["AUTH", "eve", "e"]])
    # None of these deletes anything.
    client.many([["FLUSHALL", "x"], ["MULTI"], ["FLUSHALL"], ["DISCARD"], ["MULTI"], ["FLUSHALL"], ["NOSUCH"], ["EXEC"]])
    ways = [[["FLUSHALL"]], [["FLUSHDB", "ASYNC"]], [["MULTI"], ["FLUSHALL"], ["EXEC"]], [["EVAL", "redis.call('flushdb') redis.call('flushdb')", 0]]]
    for number, commands in enumerate(ways):
        client.many([["SET", "k%d" % key, 1] for key in range(20 + number)] + commands)
        assert client("DBSIZE") == 0
    client("FUNCTION FLUSH")
    wait(lambda: sum(" flushed group=" in line for line in cluster.log()) >= 4 * 4 * 3, "each replica has logged each flush")

    def check():
        events = api("events")["events"]
        assert fields(events, "flush-requested", "command", "context", "user") == [
            [command, context, "eve"] for command, context in [
                ("flushall", "toplevel"), ("flushdb", "toplevel"), ("flushall", "multi"), ("flushdb", "lua"), ("function|flush", "toplevel")]]
        assert all(address.startswith("127.0.0.1:") for address, in fields(events, "flush-requested", "addr"))
        assert fields(events, "flushed", "db", "keys") == [["all", "20"], ["0", "21"], ["all", "22"], ["0", "23"]]
        assert sum(" flushed group=" in line for line in cluster.log()) == 4 * 4 * 3
    check()
    # All nodes replay the flushes.
    for node in 1, 2, 3:
        cluster.kill(node)
    cluster.start()
    wait(lambda: api("status")["safe_to_stop_a_node"], "all replicas are in sync", seconds=60)
    check()


def test_moves(site):
    """With one replica per group, each node sees a part of a flush. The group's next node does not count it again."""
    cluster = gateway_cluster(site, 2, "initial-groups 2", "replication-factor 1", "auto-split no")
    api, client = cluster.gateways[0], site.client(cluster.base)
    wait(lambda: ["n2"] in [group["nodes"] for group in api("groups")["groups"]], "only n2 holds a group")
    client.many([["SET", "k%d" % key, 1] for key in range(20)] + [["FLUSHALL"]])
    api.change("POST nodes/n2/drain")
    events = listed(cluster.base)["events"]
    assert fields(events, "removed", "group") == []
    assert fields(events, "flushed", "keys") == [["20"]]
    drained = next(node["id"] for node in api("nodes")["nodes"] if node["name"] == "n2")
    assert fields(events, "change-requested", "command", "arguments") == [["skein.drain", drained + " ON"]]
    assert any(re.match(r"The replicas of group \d move to n1 ", event["message"]) for event in events), events


@slow
def test_outage(site):
    cluster = gateway_cluster(site, 3, "initial-groups 2", "auto-split no", "loglevel warning")
    api, client = cluster.gateways[0], site.client(cluster.base)
    client.many([["ACL", "SETUSER", 'a"addr=x\x1b', "on", ">hunter2", "~hunter2"], ["ACL", "SETUSER", "viewer", "on", ">v", "+@all", "-@admin"],
                 ["CONFIG", "SET", "maxclients", 500], ["CONFIG", "SET", "maxclients", "refused"],
                 ["CONFIG", "SET", "requirepass", "hunter2"], ["CONFIG", "SET", "requirepass", ""], ["ACL", "SETUSER", "default", "nopass"]])
    follower = site.tool("events", "--follow", "--host", "127.0.0.1:%d" % cluster.base)
    api("PATCH settings", {"settings": {"maxclients": "600"}, "node": "n3"})
    api.change("POST groups/1/split")
    Gateway(api.port, "viewer:v")("events", status=403)
    api("events?seconds=0", status=400)
    report = api("events")
    assert "hunter2" not in json.dumps(report) + "".join(cluster.log())
    assert (fields(report["events"], "setting-changed", "directive", "value")
            == [["maxclients", "500"], ["requirepass", None], ["requirepass", None], ["maxclients", "600"]])
    assert fields(report["events"], "users-changed", "arguments")[0] == [r"a\x22addr=x\x1b"]
    assert {event["message"] for event in report["events"] if event["kind"] == "group-split"} == {"Group 3 is split off group 1 at slot 4096"}

    # Each node must have seen its peers before it can miss them.
    wait(lambda: api("status")["safe_to_stop_a_node"] and len(api("metrics?seconds=3")["samples"]) == 3, "all replicas are in sync")
    api.change("POST groups/2/transfer", {"node": "n2"})
    cluster.kill(2)
    wait(lambda: [sorted(event["nodes"]) for event in api("events")["events"] if event["message"] == "n2 is unreachable"][-1:] == [["n1", "n3"]],
         "both nodes' reports are one event")
    wait(lambda: [leader for group, leader in fields(api("events")["events"], "leader", "group", "leader") if group == "g2"][-1] != "n2", "the election shows")
    cluster.kill(3)
    follower.wait_for("Groups without a leader or a majority")
    report = listed(cluster.base)
    assert report["missing"] == ["n2", "n3"]
    elections = fields(report["events"], "leader", "group", "term")
    assert len(elections) == len({tuple(each) for each in elections})

    browser = open_browser(site, api.url + "#events")
    for _ in range(2):
        browser.see("n2 is unreachable", "td")
        browser.see("without n2, n3", ".note")
        browser.driver.refresh()
    browser.type("select", "Settings")
    wait(lambda: set(browser.texts("td code")) - {"setting-differs"} == {"setting-changed", "users-changed"}, "the topic is chosen")
    browser.go("topology")
    browser.see("n3 is unreachable", ".event")
    assert browser.errors() == []
    browser.driver.get("about:blank")

    # The follower outlives its node, and the events outlive all of them.
    cluster.kill(1)
    cluster.start()
    site.client(cluster.base)("SCRIPT FLUSH")
    follower.wait_for("sent SCRIPT FLUSH")
    assert [follower.output().count(text) for text in ('set maxclients to "600"', 'set maxclients to "500"', "n1 has started", "\x1b")] == [1, 1, 2, 0]
    assert "n2 is unreachable" in run(TOOL, "events", "-p", cluster.ports[2], "--since", "1h")
    last = listed(cluster.base, "--kind", "flush-requested")["events"]
    assert len(last) == 1
    since = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(last[0]["time_ms"] // 1000)) + ".%03dZ" % (last[0]["time_ms"] % 1000)
    assert listed(cluster.base, "--since", since, "--kind", "flush-requested,setting-changed")["events"] == last
    for wrong in "yesterday", "0s", "99999999999d", "2999-01-01T00:00:00Z", "":
        assert "--since" in run(TOOL, "events", "-p", cluster.base, "--since", wrong, code=64)


def test_bounds(site):
    """A flood of one kind displaces no other, the file is compacted, and damage to it costs only its end."""
    cluster = gateway_cluster(site, 1)
    client, path = site.client(cluster.base), cluster.dir + "/node1/history"
    client.many([["SET", "k", 1], ["FLUSHALL"]])
    # With this name, an event takes 360 bytes.
    user = b"\xff" * 64
    assert client.many([["ACL", "SETUSER", user, "on", ">p", "+@all"], ["AUTH", user, "p"]]) == ["OK"] * 2
    first = wait(lambda: os.path.exists(path) and os.stat(path).st_ino, "the file is written")
    for _ in range(33):
        client.many([["CONFIG", "SET", "maxclients", 500]] * 100)
    wait(lambda: os.stat(path).st_ino != first, "the file is compacted")
    assert os.path.getsize(path) < 1 << 20

    def check():
        events = wait(lambda: cluster.gateways[0]("events"), "the gateway serves")["events"]
        assert [len(events), fields(events, "flushed", "keys")] == [1000, [["1"]]]
    check()
    cluster.kill(1)
    with open(path, "ab") as file:
        file.write(b"\xff\0\0\0 a torn batch")
    cluster.start()
    check()
    site.client(cluster.base)("SCRIPT FLUSH")
    cluster.stop(keep_files=True)
    cluster.start()
    assert len(listed(cluster.base, "--kind", "flush-requested")["events"]) == 2


def test_overview(site):
    cluster = gateway_cluster(site, 3, "maxmemory 2mb", "maxmemory-policy allkeys-lru")
    api, client = cluster.gateways[0], site.client(cluster.ports[cluster.leader() - 1])
    wait(lambda: len(api("metrics?seconds=2")["samples"]) == 2, "the nodes take samples")
    for batch in range(30):
        client.many([["SET", "k%d.%d" % (batch, key), "v" * 10000] for key in range(10)])
    client.many([["SET", "hit", 1]] + [["GET", "hit"], ["GET", "hit"], ["GET", "hit"], ["GET", "miss"]] * 50)

    def totals():
        samples = api("metrics?seconds=300")["samples"]
        return {name: sum(sample[name] for sample in samples) for name in ("hits", "misses", "evicted")}
    wait(lambda: totals()["misses"] > 20, "the lookups show")
    # Three replicas have evicted each key. A slow second is counted twice or not at all.
    found, evicted = totals(), int(client.info("stats")["evicted_keys"])
    assert 2.5 < found["hits"] / found["misses"] < 3.5 and 0 < found["evicted"] < 2.2 * evicted, (found, evicted)

    def disk_matches():
        files = int(run("du", "-scB1", *["%s/node%d" % (cluster.dir, node) for node in (1, 2, 3)], code=None).split()[-2])
        return any(0.9 < sample["disk_used"] / files < 1.1 and 6e6 < sample["disk_data"] < 30e6 for sample in api("metrics?seconds=1")["samples"])
    wait(disk_matches, "the disk's usage is that of the data directories, and the data about three times 3 MB")

    # 25 hours with 100 commands a second on each node, except for an hour in which n2 was down.
    cluster.stop(keep_files=True)
    minute = int(time.time()) // 60 - 10
    for node in 1, 2, 3:
        with open("%s/node%d/history" % (cluster.dir, node), "rb+") as file:
            own = file.read()
            file.truncate(0)
        append_history(cluster, node, ["minute %d span=60000,calls=6000,hits=90,misses=10,clients=7,disk_used=1000000,latency=128:5000;2048:1000" % (each * 60000 + 59500)
                                       for each in range(minute - 1500, minute) if node != 2 or not 300 <= minute - each < 360])
        with open("%s/node%d/history" % (cluster.dir, node), "ab") as file:
            file.write(own)
    cluster.start()
    day = wait(lambda: api("metrics?seconds=86400"), "the gateway serves")
    old = [sample for sample in day["samples"] if sample["time"] < (minute - 5) * 60]
    assert day["step"] == 300 and 280 < len(old) < 288, day
    assert {(sample["commands"], sample["clients"], sample["p50"], sample["p99"]) for sample in old} == {(300, 21, 128, 2048), (200, 14, 128, 2048)}
    assert 11 <= sum(sample["commands"] == 200 for sample in old) <= 12
    # What this test has done before the restart.
    wait(lambda: any(sample["evicted"] for sample in api("metrics?seconds=3600")["samples"]), "the last minutes have survived")
    api("metrics?seconds=86401", status=400)

    browser = open_browser(site, api.url)
    for title in "Hit rate", "Evictions", "Clients":
        browser.see(title, "h2")
    browser.see(" MB", "section:has(#chart-disk) .legend")
    browser.click("24 h")
    browser.see("−20 h", "#chart-throughput")
    browser.driver.refresh()
    wait(lambda: browser.script("return document.querySelector('#chart-clients .line')?.getAttribute('d').split('L').length > 280"), "a day is drawn")
    assert browser.errors() == []
