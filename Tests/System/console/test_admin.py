"""The admin API."""

import binascii
import json
import os
import time

from ..harness import ROOT, TOOL, run, wait
from ..harness.marks import slow
from .support import Gateway, gateway_cluster, kill, spare_node


def test_changes(site):
    cluster = gateway_cluster(site, 3, "initial-groups 2")
    api, client = cluster.gateways[1], site.client(cluster.base)
    client.many([["SET", "key:%d" % number, number] for number in range(100)])
    api.change("POST nodes", {"address": spare_node(site, cluster, "n4")})
    api.change("POST nodes/n1/drain")
    assert all("n1" not in group["nodes"] for group in api("groups")["groups"])
    api.change("DELETE nodes/n1/drain")
    assert api.change("POST groups/1/split", {"at": 1024}) == "group 3 has the slots 1024 to 8191"
    assert "adjacent" in (error := api("POST groups/1/merge", {"with": 2}, 409)["error"]), error
    assert api.change("POST groups/2/merge", {"with": 3}) == "group 4 has the slots 1024 to 16383"
    wait(lambda: "Groups 3 and 2 are merged into group 4" in [event["message"] for event in api("events")["events"]], "the merge is an event")
    assert [api("status")[name] for name in ("copysets", "nodes_until_copyset")] == [[["n1", "n2", "n3", "n4"]], 2]
    assert api.change("POST backups").startswith("100 keys in ")
    assert [backup["keys"] for backup in api("backups")["backups"]] == [100]

    api("PATCH settings", {"settings": {"maxclients": "900", "busy-reply-threshold": "4000"}})
    api("PATCH settings", {"settings": {"maxclients": "901"}, "node": "n3"})
    assert api("settings?pattern=maxclients")["settings"][0]["values"] == {"n1": "900", "n2": "900", "n3": "901", "n4": "900"}
    assert client("CONFIG GET busy-reply-threshold")[1] == b"4000"
    assert json.loads(run(TOOL, "config", "get", "maxclients", "-o", "json", "-p", cluster.base)) == api("settings?pattern=maxclients")

    # The gateway's own node can be removed through it.
    api.change("DELETE nodes/n2")
    wait(lambda: [node["name"] for node in cluster.gateways[0]("status")["nodes"]] == ["n1", "n3", "n4"], "n2 is gone")


def test_partial_results(site):
    cluster = gateway_cluster(site, 3)
    api = cluster.gateways[0]
    api.change("POST backups")
    assert "no keys" in api("operations")["operations"][0]["warning"]
    path = api("backups")["backups"][0]["path"]
    with open(path + "/manifest", "a") as manifest:
        manifest.write("damage")
    assert [each["path"] for each in api("backups")["unreadable"]] == [path]

    cluster.kill(3)
    results = api("PATCH settings", {"settings": {"maxclients": "900"}}, 207)["results"]
    assert [each["node"] for each in results if each["error"]] == ["n3"]


def test_bad_input(site):
    cluster = gateway_cluster(site, 3, "initial-groups 2")
    api = cluster.gateways[0]

    def state():
        return api("settings"), [(node["name"], node["state"]) for node in api("nodes")["nodes"]], api("status")["group_count"], api("operations")
    before = state()
    for line, body, status, words in [
        ("POST nodes", {}, 400, "address"), ("POST nodes", {"address": "nowhere"}, 400, "HOST:PORT"), ("POST nodes", b"{", 400, "JSON"),
        ("POST nodes", {"address": "a:65000"}, 400, "cluster port"), ("DELETE nodes/n9", None, 404, "no node n9"),
        ("POST nodes/%ff/drain", None, 404, "no node"), ("POST groups/x/split", None, 400, "number"), ("POST groups/9/split", None, 404, "no group"),
        ("POST groups/1/split", {"at": 5}, 400, "128"), ("POST groups/1/split", {"at": 12800}, 409, "8191"),
        ("POST /api/commands", {"commands": [["BLPOP", "a", "0"]]}, 422, "redis-cli"),
        ("POST groups/1/split", {"slot": 128}, 400, "slot"), ("POST groups/1/split", {"at": "a"}, 400, "type"),
        ("POST groups/1/merge", None, 400, "with"), ("POST groups/1/merge", {"with": 1}, 400, "itself"),
        ("POST groups/1/merge", {"with": 0}, 400, "system"), ("POST groups/1/merge", {"with": -9}, 404, "no group"),
        ("POST groups/1/transfer", {"node": "n9"}, 404, "no node"), ("PATCH settings", {"settings": {}}, 400, "no directive"),
        ("PATCH settings", {"settings": {"busy-reply-threshold": "1", "maxclients": "many"}}, 400, "maxclients"),
        ("PATCH settings", {"settings": {"port": "1"}}, 400, "port"), ("PATCH settings", {"settings": {"requirepass": "x"}, "node": "n2"}, 400, "cluster-wide"),
        ("PATCH settings", {"settings": {"maxclients": "5"}, "nod": "n2"}, 400, "nod"), ("POST backups", {"keep": 0}, 400, "keep"),
        ("metrics?seconds=0", None, 400, "1 to 86400"), ("slowlog?count=x", None, 400, "count"), ("largest-keys?cursor=-1", None, 400, "cursor"),
        ("operations/7", None, 404, "operation"), ("PUT nodes/n1/drain", None, 405, "method"), ("/api/watch?after=x", None, 400, "cursor"),
        ("/api/watch?prefix=" + "a" * 1025, None, 400, "1024"), ("POST /api/commands", {"commands": [["SET", "a", "1"], []]}, 400, "name"),
        ("POST /api/commands", {"commands": [["SET", "a", "1"], ["monitor"]]}, 422, "redis-cli"),
    ]:
        assert words in (error := api(line, body, status)["error"]), (line, error)
    assert state() == before
    assert site.client(cluster.base)("DBSIZE") == 0


def test_permissions(site):
    cluster = gateway_cluster(site, 3)
    client, port = site.client(cluster.base), cluster.gateways[0].port
    client.many([["ACL", "SETUSER", "app", "on", ">a", "~*", "+@read", "+@write"],
                 ["ACL", "SETUSER", "viewer", "on", ">v", "~open:*", "+@all", "-@admin", "+skein.hotkeys"],
                 ["MSET", "open:1", 1, "closed:1", 1], ["CONFIG", "SET", "requirepass", "secret"]])
    anonymous, app, viewer, admin = (Gateway(port, login) for login in (None, "app:a", "viewer:v", "default:secret"))
    changes = [("POST nodes", {"address": "127.0.0.1:1"}), ("DELETE nodes/n3", None), ("POST nodes/n3/drain", None), ("POST groups/1/split", None),
               ("POST groups/1/transfer", {"node": "n1"}), ("PATCH settings", {"settings": {"maxclients": "5"}}),
               ("PATCH settings", {"settings": {"maxclients": "5"}, "node": "n2"}), ("POST backups", None),
               ("settings", None), ("slowlog", None), ("events", None), ("backups", None)]
    for line, body in changes + [(name, None) for name in "status nodes groups balance metrics hot-keys".split()]:
        anonymous(line, body, 401)
        app(line, body, 403)
    for line, body in changes:
        viewer(line, body, 403)
    for line in "largest-keys", "operations", "/api/watch", "/api/session":
        anonymous(line, None, 401)
    anonymous("POST /api/commands", {"commands": [["GET", "open:1"]]}, 401)
    assert len(viewer("status")["nodes"]) == 3
    assert [row["key"] for row in viewer("largest-keys")["keys"]] == ["open:1"]

    # Another node's clients use the keys.
    other = site.client(cluster.ports[2])
    other("AUTH secret")
    admin("hot-keys")
    other.many([["MGET", "open:1", "closed:1"]] * 50)
    assert [[row["key"] for row in each("hot-keys")["keys"]] for each in (viewer, admin)] == [["open:1"], ["closed:1", "open:1"]]
    assert "secret" not in json.dumps(admin("settings?pattern=*pass"))
    admin.change("POST backups")
    assert viewer("operations") == {"operations": []}

    token = {"Authorization": "Bearer " + anonymous("POST /api/session", {"user": "viewer", "password": "v"})["token"]}
    assert anonymous("/api/session", headers=token) == {"user": "viewer"}
    anonymous("DELETE /api/session", headers=token)
    anonymous("status", None, 401, token)


def test_load(site):
    cluster = gateway_cluster(site, 3, "initial-groups 4")
    api, client = cluster.gateways[0], site.client(cluster.ports[1])
    client.many([["SET", "key:%d" % number, "v" * (5000 if number == 77 else 5)] for number in range(9000)])
    api("hot-keys")

    def busy_second():
        client.many([["GET", "hot"]] * 200 + [["MSET", "a", 1, "b", 2]] * 2)
        return [each for each in api("metrics?seconds=3")["samples"] if 0 < 50 * each["cross_group"] < each["commands"]]
    sample = wait(busy_second, "the load shows")[-1]
    assert 0 < sample["p50"] <= sample["p99"] <= sample["p999"] and 0 < sample["dataset"] < sample["memory"], sample
    wait(lambda: max((busy_second() or [sample])[-1]["heat"], key=lambda pair: pair[1], default=[-1])[0] == binascii.crc_hqx(b"hot", 0) % 16384 // 128, "the hot block shows")
    report = api("hot-keys")
    assert [report["keys"][0]["key"], [row["key"] for row in report["cross_group"]]] == ["hot", ["a", "b"]]

    cursor, examined, found = "0", 0, []
    while cursor:
        page = api("largest-keys?cursor=" + cursor)
        cursor, examined, found = page["cursor"], examined + page["examined"], found + page["keys"]
    assert [examined, max(found, key=lambda row: row["bytes"])["key"]] == [9002, "key:77"]

    # Reports need no majority, and do not wait long for a node that is frozen.
    kill(cluster, 2)
    cluster.send_signal(3, 19)
    site.cleanup.callback(kill, cluster, 3)
    begun = time.monotonic()
    assert api("metrics")["missing"] == ["n2", "n3"]
    assert time.monotonic() - begun < 4
    wait(lambda: api("status")["verdict"] == "unavailable", "the status says so")


@slow
def test_description(site):
    """The routes do what docs/using/openapi.yaml says. One node cannot be removed or drained."""
    cluster = gateway_cluster(site, 1)
    here = os.path.dirname(__file__)
    output = run("env", "-C", site.dir, os.path.join(ROOT, ".build/schemathesis/bin/schemathesis"), "--config-file", here + "/schemathesis.toml", "run",
                 "--checks", "all", "--no-color", *[word for tag in ("admin", "console", "watch") for word in ("--include-tag", tag)],
                 "--url", cluster.gateways[0].url, os.path.join(ROOT, "docs/using/openapi.yaml"))
    assert "Tested: 27" in output, output
