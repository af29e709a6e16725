"""`skein etcd`, and the tenants in `skein status` and the metrics."""

import json
import os
import re
import socket
import time

from ..harness import TOOL, nodes, run, wait
from ..harness.tenant_snapshot import sealed
from .client import refusal
from .support import COMPACTED
from .test_importing import Interactive, fill, state


def etcd(node, *words, code=0):
    return run(TOOL, "etcd", *words, "-p", node.port, code=code)


def tenants(node, *command):
    return {each["name"]: each for each in json.loads(run(TOOL, *command, "-p", node.port, "-o", "json", code=None)).get("tenants", [])}


def is_closed(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) != 0


def test_ports(site):
    """Ports are set, persisted and closed on all nodes, and the nodes that fail are named."""
    first, second, third = members = site.cluster(3)
    base = nodes.free_base_port(6)
    etcd(first, "create", "a", "--etcd-port", base)
    assert "already exists" in etcd(first, "create", "a", code=1)
    assert "(tenant a)" in etcd(first, "create", "b", "--etcd-port", base + 2, code=1)
    assert "no tenant b" in etcd(first, "set", "b", "--quota", "1mb", code=1)
    for number, node in enumerate(members):
        assert node.serves_etcd(base + number).grpc(base + number).put("k") == 2 + number

    third.kill()
    os.rename(second.file, second.file + ".kept")
    os.mkdir(second.file)
    output = etcd(first, "create", "b", "--etcd-port", base + 3, code=1)
    assert "n1: 127.0.0.1:%d" % (base + 3) in output and "n2 is changed only until it restarts" in output and "n3 has not confirmed" in output, output
    os.rmdir(second.file)
    os.rename(second.file + ".kept", second.file)
    third.start(keep_file=True).ready().serves_etcd(base + 2)
    etcd(second, "set", "b", "--etcd-port", base + 3)
    assert tenants(third, "etcd", "list")["b"]["endpoints"] == ["127.0.0.1:%d" % (base + number) for number in (3, 4, 5)]

    etcd(first, "delete", "a", "--yes")
    wait(lambda: [is_closed(base + number) for number in range(6)] == [True] * 3 + [False] * 3, "only the ports of b are open")
    wait(lambda: list(tenants(first, "etcd", "list")) == ["b", "default"], "a is gone")
    for number, node in enumerate(members, 3):
        with open(node.file) as file:
            assert [line for line in file if "etcd-tenant" in line] == ["etcd-tenant b %d\n" % (base + number)]


def test_deletion(site):
    """Only what the operator has confirmed is deleted."""
    node, = site.cluster(1)
    client = node.grpc()
    client.put("k")
    assert "no tenant other" in etcd(node, "delete", "other", code=1)
    assert "Pass --yes" in etcd(node, "delete", "default", code=1)
    for reply, writes, result in (b"n", False, "nothing was deleted"), (b"y", True, "was modified in the meantime"), (b"y", False, "deleted default"):
        assert client.get("k") == b""
        tool = Interactive(site, "delete", TOOL, "etcd", "delete", "default", "-p", node.port)
        tool.says("[y/N]")
        if writes:
            client.put("k")
        tool.enter(reply)
        tool.says(result)
    wait(lambda: is_closed(node.etcd) and "TENANT" not in run(TOOL, "status", "-p", node.port, code=None), "the tenant is gone")


def test_reports(site):
    first, second = site.cluster(2, "http-port {http}")
    etcd(first, "set", "default", "--quota", "1mb", "--retention", "2h")
    client = first.grpc()
    fill(client, 100)
    for node in first, second, second:
        site.closing(node.grpc().watch("k"))
    expected = {"revision": client.revision(), "keys": 107, "leases": 3, "watchers": 3, "quota": 1 << 20, "nospace": False}
    wait(lambda: tenants(second, "status")["default"].items() >= expected.items(), "the status has the tenant's numbers")
    listed = tenants(second, "etcd", "list")["default"]
    assert listed == listed | expected | {"retention": 7200, "state": "serving"}
    assert 200000 < listed["bytes"] < 300000, listed

    assert refusal(client.put, "too large", b"x" * 1000000)[0] == 8
    wait(lambda: "default has exceeded its quota" in run(TOOL, "status", "-p", first.port, code=None), "the status has the alarm")
    gauges = {"listening": 1, "revision": expected["revision"], "keys": 107, "leases": 3, "watchers": 2, "size_bytes": listed["bytes"], "quota_bytes": 1 << 20, "nospace": 1}
    lines = {'skein_etcd_%s{tenant="default"} %d' % each for each in gauges.items()}
    wait(lambda: lines <= set(second.request("GET", "/metrics")[1].decode().splitlines()), "the metrics have %s" % lines)
    first.kill()
    assert tenants(second, "status")["default"]["keys"] == 107, "without a majority"


def test_restore(site):
    node, = site.cluster(1, "etcd-tenant copy {etcd2}")
    original, copy, path = node.grpc(), node.serves_etcd(node.etcd2).grpc(node.etcd2), site.path("snapshot")
    fill(original, site.size(500, 100000))
    node.etcdctl("snapshot", "save", path)
    with open(path, "rb") as file:
        saved = file.read()

    def attempt(tenant, data, code):
        with open(path, "wb") as file:
            file.write(data)
        return etcd(node, "restore", tenant, path, code=code)
    header, load = "SKEIN-ETCD-SNAPSHOT 1 5", "LOAD k v 2 2 1 0"
    for data, problem in [
            (saved[:-512], "checksum"), (saved.replace(b"Kate", b"Kare"), "checksum"), (sealed("bbolt"), "not saved from Skein"),
            (sealed("SKEIN-ETCD-SNAPSHOT 1 %d" % (2**63 - 1), "END"), "format"), (sealed(header, load), "malformed"),
            (sealed(header, load, "END 1", "END"), "malformed"), (sealed(header, load, "LEASE 1 x", "END"), "malformed")]:
        assert problem in (output := attempt("copy", data, 1)), output
        assert copy.contents() == {}
    assert "already has" in attempt("default", saved, 1)

    etcd(node, "set", "copy", "--quota", "100kb")
    assert "exceeds the tenant's quota" in attempt("copy", saved, 1)
    assert refusal(copy.get, "Kate")[0] == 14, "a read after an incomplete restore"
    assert "copy refuses clients" in run(TOOL, "status", "-p", node.port, code=None)
    etcd(node, "set", "copy", "--quota", "1gb")
    revisions = []
    for _ in range(2):
        attempt("again%d" % len(revisions), saved, 0)
        revisions.append(tenants(node, "etcd", "list")["again%d" % len(revisions)]["revision"])
    attempt("copy", saved, 0)
    assert state(copy) == state(original)
    assert 10**9 < revisions[0] < revisions[1] < copy.revision() < 10**14
    assert refusal(copy.get, "Kate", revision=original.revision()) == COMPACTED
    for high in int(time.time() - 60) * 10**6, 2**60:
        output = attempt("above%d" % high, sealed("SKEIN-ETCD-SNAPSHOT 1 %d" % high, load, "END"), 0)
        assert int(output.split()[-1]) > high + 10**7, output


def test_removed_node(site):
    """Clients that still name a removed node use the others."""
    first, _, third = site.cluster(3)
    run(TOOL, "node", "remove", "n3", "--yes", "-p", first.port)
    wait(lambda: is_closed(third.etcd), "the removed node closes its port")
    for _ in range(6):
        first.etcdctl("--endpoints", third.url(), "put", "k", "v")


def test_busy_port(site):
    """The command fails on a port that another program has, and the status names it until the node has got it."""
    node, = site.cluster(1)

    def closed():
        return re.findall(r"tenant (\S+) is not served on (\S+):", run(TOOL, "status", "-p", node.port, code=None))
    with socket.create_server(("127.0.0.1", node.etcd2)):
        assert "n1 does not serve the tenant: port %d is in use" % node.etcd2 in etcd(node, "create", "a", "--etcd-port", node.etcd2, code=1)
        wait(lambda: closed() == [("a", "127.0.0.1:%d" % node.etcd2)], "the status names the port")
    wait(lambda: not closed(), "the port is open")
    assert node.grpc(node.etcd2).put("k") == 2
    with socket.create_server(("127.0.0.1", node.etcd3)):
        assert "is in use" in etcd(node, "set", "a", "--etcd-port", node.etcd3, code=1), "the old port is no proof"
    etcd(node, "set", "a", "--etcd-port", node.etcd4)
    assert not is_closed(node.etcd4)
