"""What etcd's operators rely on: health checks, the member list, snapshots, metrics and tokens."""

import contextlib
import glob
import json
import os
import re
import signal
import time

from ..harness import TOOL, background, run, wait
from ..harness.resp import info
from .client import EVERYTHING, TIMEOUT, refusal
from .support import DENIED, leader
from .test_access import INVALID_TOKEN, SECURED, set_user
from .test_importing import fill, state
from .test_leases import renew_by_grpc


def probe(node, path):
    """The status, and the reason or else the body."""
    with contextlib.closing(node.json()) as client:
        status, body = client.request("GET", path)
    return status, json.loads(body)["reason"] if body.startswith(b"{") else body.decode()


def test_health_is_a_read(site):
    """The node has a leader all the time, but its clients fail."""
    node, = site.cluster(1, "etcd-tenant other {etcd2}")
    client, admin = node.grpc(), node.client()
    admin("SKEIN.ETCD", "IMPORT", "default", 1, "BEGIN")
    assert probe(node, "/health") == (503, "RANGE ERROR:skein: the tenant is being imported")
    assert [probe(node, path)[0] for path in ("/readyz", "/livez", "/health?serializable=true")] == [503, 200, 200]
    node.serves_etcd(node.etcd2)
    admin("SKEIN.ETCD", "IMPORT", "default", 1, "END", 1)

    client.call("Alarm", action="ACTIVATE", alarm="NOSPACE")
    assert probe(node, "/health") == (503, "ALARM NOSPACE")
    assert [probe(node, path)[0] for path in ("/health?exclude=NOSPACE", "/readyz")] == [200, 200]
    client.call("Alarm", action="DEACTIVATE", alarm="NOSPACE")
    node.serves_etcd()

    node.process.send_signal(signal.SIGSTOP)
    assert probe(node, "/health") == (503, "RANGE ERROR:etcdserver: request timed out")
    wait(lambda: probe(node, "/livez")[0] == 503, "a frozen node fails the liveness check", 40)
    node.process.send_signal(signal.SIGCONT)
    node.serves_etcd()


def test_health_of_a_dead_member(site):
    """This is the usual check before stopping the next node."""
    first, second, third = site.cluster(3)
    urls = lambda: [list(member.clientURLs) for member in first.grpc().call("MemberList").members]
    # Nobody asks for the list before the failure.
    time.sleep(site.size(8, 4))
    third.kill()
    assert urls() == [[node.url()] for node in (first, second, third)]
    check = lambda code: first.etcdctl("--command-timeout=3s", "endpoint", "health", "--cluster", code=code)
    assert third.url() + " is unhealthy" in check(1)
    first.kill()
    first.restart()
    assert "%d is unhealthy" % third.peer_port in check(1), "a node that has never seen the member's port"
    third.restart()
    wait(lambda: "unhealthy" not in check(None), "all members are healthy")


def restored(site, path):
    """The state of a new tenant that is restored from this file."""
    node, = site.cluster(1)
    run(TOOL, "etcd", "restore", "default", path, "-p", node.port)
    return state(node.grpc())


def test_snapshot_without_a_quorum(site):
    first, second, third = site.cluster(3, *SECURED)
    set_user(first, "backup", "%R~etcd:default:*")
    set_user(first, "partial", "%R~etcd:default:key/*")
    admin = first.grpc().login("default", "secret")
    fill(admin, 300)
    expected, path = state(admin), site.path("snapshot")
    first.etcdctl("--user", "backup:backup", "snapshot", "save", path)
    second.kill()
    third.kill()
    wait(lambda: probe(first, "/health") == (503, "RAFT NO LEADER"), "the leader is gone")
    os.remove(path)
    first.etcdctl("--user", "backup:backup", "snapshot", "save", path)
    assert refusal(first.grpc().login("partial", "partial").stream("Snapshot").next) == DENIED
    assert restored(site, path) == expected


def test_no_snapshot_of_a_replica_that_is_behind_its_log(site):
    """Alone, a restarted node cannot tell which entries are committed. Its state must not pass for the tenant's."""
    first, *others = site.cluster(3)
    first.grpc().put("key")
    for node in first, *others:
        node.kill()
    first.start()
    wait(lambda: probe(first, "/livez")[0] == 200, "the port is open")
    assert refusal(first.grpc().stream("Snapshot").next)[0] == 14


def test_snapshot_beside_clients(site):
    """Clients delete and compact everything during the download, which goes through a node without a replica."""
    members = site.cluster(4, "replication-factor 3", "auto-split no")
    node = wait(lambda: next((each for each in members if "leads=" not in info(each.port, "etcd")["etcd_tenant_default"]), None), "a node has no replica")
    client = node.grpc()
    for number in range(40):
        client.put("key/%d" % number, site.random.randbytes(1_000_000), lease=client.grant(600))
    expected, stream = state(client), node.grpc().stream("Snapshot")
    blobs = [stream.take().blob]
    client.call("Compact", revision=client.delete(**EVERYTHING), physical=True)
    holder = leader(members).client()
    script = background(holder, "EVAL", "while true do end", 0)
    with contextlib.suppress(StopIteration):
        while True:
            blobs.append(stream.take().blob)
    wait(lambda: node.client()("SCRIPT", "KILL") == b"+OK", "the script is killed")
    script.result(TIMEOUT)
    with open(site.path("snapshot"), "wb") as file:
        file.writelines(blobs)
    assert restored(site, file.name) == expected
    wait(lambda: all(int(info(each.port, "memory")["used_memory_etcd"]) < 10_000_000 for each in members), "the copy is dropped")


def test_metrics(site):
    node, = site.cluster(1, *SECURED, "audit-log-file " + site.path("audit"), "audit-commands all")
    client = node.grpc().login("default", "secret")
    revision = client.put("key")
    site.closing(client.watch("key"))
    refusal(client.put, "key", lease=7)
    kv = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}'
    expected = {"etcd_server_has_leader 1", "etcd_server_is_leader 1", "etcd_debugging_mvcc_keys_total 1", "etcd_debugging_mvcc_watcher_total 1",
                "etcd_debugging_mvcc_current_revision %d" % revision, "etcd_server_quota_backend_bytes %d" % (2 << 30),
                "grpc_server_started_total{%s 2" % kv, *('grpc_server_handled_total{grpc_code="%s",%s 1' % (code, kv) for code in ("OK", "NotFound"))}
    status, page = probe(node, "/metrics")
    assert status == 200 and expected <= set(page.splitlines()), page
    wait(lambda: re.search(r"etcd_disk_wal_fsync_duration_seconds_count [1-9]", probe(node, "/metrics")[1]), "the syncs are counted")
    families = lambda text: dict(re.findall(r"(?m)^# TYPE (\S+) (\S+)", text))
    assert families(page).items() <= families(probe(site.reference()[0], "/metrics")[1]).items(), "names and types that etcd does not have"
    before = run("cat", site.path("audit"))
    assert [probe(node, path)[0] for path in ("/metrics", "/health")] == [200, 200]
    time.sleep(3)
    assert "skein.proxy" not in run("cat", site.path("audit"))[len(before):], "monitoring fills the audit log"


def test_token_in_use(site):
    """aetcd never authenticates a second time. All clocks of the node and of its front end jump ahead."""
    offset, node = site.file("offset", "+0"), site.node("n1", *SECURED)
    node.environment = os.environ | {"LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
                                     "FAKETIME_TIMESTAMP_FILE": offset, "FAKETIME_CACHE_DURATION": "1"}
    node.start().ready().serves_etcd()
    set_user(node, "idle", "~etcd:default:*")
    set_user(node, "watcher", "~etcd:default:*")
    busy, idle, watcher = (node.grpc().login(*login) for login in (("default", "secret"), ("idle", "idle"), ("watcher", "watcher")))
    idle.put("key")
    stream = watcher.watch("key")
    for minutes in 25, 50, 75, 100:
        site.file("offset", "+%dm" % minutes)
        time.sleep(3)
        assert wait(lambda: busy.put("key"), "the token is accepted after %d minutes" % minutes) == stream.events(1)[0].kv.mod_revision
    watcher.put("key")
    assert refusal(idle.put, "key") == INVALID_TOKEN


def test_slow_commands(site):
    """They delay a tenant, but cancel no watch and expire no lease."""
    node = leader(site.cluster(3, "enable-debug-command yes"))
    client, redis = node.grpc(metadata=[("hasleader", "true")]), node.client()
    lease = client.grant(2)
    client.put("held", "yes", lease=lease)
    stream = client.watch("key")
    redis.ok("CONFIG", "SET", "busy-reply-threshold", 1000)
    renew_by_grpc(client, [lease])
    running = background(node.client(), "EVAL", "while true do end", 0)
    for _ in range(12):
        time.sleep(0.5)
        # If the tenant has got its own group before the script began, it is not delayed, and its lease needs renewals.
        if "group-created" in node.log():
            assert renew_by_grpc(client, [lease]) == [(lease, 2)], "beside a script"
    redis.ok("SCRIPT", "KILL")
    running.result(TIMEOUT)
    time.sleep(0.5)
    assert renew_by_grpc(client, [lease]) == [(lease, 2)], "after a script"
    # Like a single read of five seconds, this stops the loop but not the front end.
    redis.ok("DEBUG", "SLEEP", 5)
    time.sleep(0.5)
    assert renew_by_grpc(client, [lease]) == [(lease, 2)], "after a slow command"
    assert client.put("key") == stream.events(1)[0].kv.mod_revision
    wait(lambda: client.get("held") is None, "the lease expires once it is abandoned")
