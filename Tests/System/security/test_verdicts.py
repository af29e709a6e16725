"""A cluster is called healthy, and a backup good, only if it is."""

import glob
import json
import os
import shutil
import subprocess

import pytest

from ..harness import TOOL, nodes, run, wait
from .production import Production


def status(*options):
    return json.loads(run(TOOL, "status", "-o", "json", *options, code=None))


def test_refused_writes(site):
    """The gateway's node holds no keys, so it must hear of a full memory from the group's leader."""
    cluster = Production(site, 3, "replication-factor 1", "busy-reply-threshold 50", gateway=True)
    options = cluster.options()
    wait(lambda: status(*options)["verdict"] == "healthy", "the cluster is healthy")
    holder = status(*options)["groups"][1]["leader"]
    node = next(node for node in cluster.members if node.name != holder)
    admin = cluster.client(node)
    # Otherwise the group would move away from a full node.
    for other in {"n1", "n2", "n3"} - {holder}:
        admin.ok("SKEIN.DRAIN", other)

    def get(path):
        return node.request("GET", path, None, ("admin", cluster.password), cluster.context)[1].decode()

    def is_told(reason, remedy):
        wait(lambda: json.loads(get("/health")) == {"status": "degraded", "reason": reason}, "/health says " + reason)
        assert admin("SKEIN.HEALTH") == b"$degraded"
        assert b"%s=1" % reason.encode() in admin("INFO")
        assert 'skein_writes_refused{reason="%s"} 1' % reason in get("/metrics")
        wait(lambda: remedy in run(TOOL, "status", *options, code=1), "skein status says " + remedy)
        assert json.loads(get("/api/admin/status"))["writes_refused"] == [reason]

    def is_over():
        wait(lambda: json.loads(get("/health")) == {"status": "ok"}, "/health is ok")
        wait(lambda: status(*options)["verdict"] == "healthy", "the cluster is healthy again")

    source = nodes.Redis("--repl-diskless-sync-delay", "0", parent=site.dir)
    site.cleanup.callback(source.stop)
    with open(site.path("import.log"), "w") as log:
        importer = nodes.spawn(site.cleanup, TOOL, "import", "redis://127.0.0.1:%d" % source.port, *options,
                               stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    is_told("import-mode", "until the importer cuts over")
    importer.kill()
    is_told("import-mode", "no importer is connected")
    assert admin("SET", "key", 1)[:9] == b"-READONLY"
    assert node.request("PUT", "/set/key", b'"1"', ("admin", cluster.password), cluster.context)[0] == 503
    assert "swapdb" not in run(TOOL, "events", *options)
    run(TOOL, "config", "set", "import-mode", "no", *options)
    is_over()

    admin.ok("SET", "large", "x" * 3_000_000)
    run(TOOL, "config", "set", "maxmemory", "2mb", "--node", holder, *options)
    assert admin("SET", "key", 1)[:4] == b"-OOM"
    is_told("memory-full", "-OOM")
    assert admin("DEL", "large") == b":1"
    is_over()

    admin.ok("CLIENT", "PAUSE", 600_000, "WRITE")
    is_told("client-pause", "CLIENT UNPAUSE")
    admin.ok("CLIENT", "UNPAUSE")
    is_over()

    looping = cluster.client(node)
    looping.send(b'EVAL "while true do end" 0\r\n')
    wait(lambda: status(*options)["writes_refused"] == ["busy-script"], "the script is reported")
    admin.ok("SCRIPT", "KILL")
    is_over()


def test_removals(site):
    members = site.cluster(3)
    first = members[0]
    options, client = ("-p", first.port), first.client()
    # n5 gets the number 4.
    for name in "n5", "n4":
        members.append(site.node(name, "join 127.0.0.1:%d" % first.port).start().ready())
    run(TOOL, "status", "--wait", *options)
    assert "it is the number of n5" in run(TOOL, "node", "remove", "4", *options, code=1)
    assert b"it is the number of n5" in client("SKEIN.FORGET", 4)
    client.ok("SKEIN.TRANSFER", 0, "n1")
    client.ok("SKEIN.FORGET", "n4")
    wait(lambda: [node["name"] for node in status(*options)["nodes"]] == ["n1", "n2", "n3", "n5"], "n4 is gone")

    # Three nodes would be left, but one of them is down.
    run(TOOL, "status", "--wait", *options)
    members[2].kill()
    wait(lambda: client("SKEIN.HEALTH") != b"$healthy" or "down" in run(TOOL, "node", "list", *options), "n3 is missed")
    assert "next failure" in run(TOOL, "node", "remove", "n5", *options, code=1)
    members[2].start().ready()
    run(TOOL, "status", "--wait", *options)
    assert "warning" not in run(TOOL, "node", "remove", "n5", *options)

    run(TOOL, "status", "--wait", *options)
    assert "--yes" in run(TOOL, "node", "remove", "n3", *options, code=1, stdin="y\n")
    for reply, code, count in (b"\n", 1, 3), (b"y\n", 0, 2):
        ours, theirs = os.openpty()
        os.write(ours, reply)
        done = subprocess.run([TOOL, "node", "remove", "n3", "-p", str(first.port)], stdin=theirs, capture_output=True, text=True, timeout=120)
        os.close(ours), os.close(theirs)
        assert done.returncode == code and "each key has 2 copies" in done.stderr, done
        assert len(status(*options)["nodes"]) == count
    run(TOOL, "node", "remove", "n2", "--yes", *options)
    assert "too few nodes: 1 for replication-factor 3" in run(TOOL, "status", "--wait", *options, code=1)
    assert [status(*options)["verdict"], client("SKEIN.HEALTH")] == ["degraded", b"$degraded"]
    client.ok("CONFIG", "SET", "replication-factor", 1)
    wait(lambda: status(*options)["verdict"] == "healthy", "one copy is what was asked for")


def test_shrunken_backups(site):
    node, = site.cluster(1)
    client, folder = node.client(), site.path("backups")
    new = site.node("r1", "initial-cluster r1=127.0.0.1:{peer_port},r2=127.0.0.1:1,r3=127.0.0.1:2")
    new.write()

    def back_up(keys, *options):
        client.ok("FLUSHALL")
        for number in range(keys):
            client.ok("SET", number, "value")
        output = run(TOOL, "backup", folder, "--keep", 1, "-p", node.port, *options)
        listed = json.loads(run(TOOL, "backup", "list", folder, "-o", "json"))["backups"]
        return "warning" in output, [backup["keys"] for backup in listed]

    assert back_up(40) == (False, [40])
    assert client("SKEIN.HEALTH") == b"$healthy", "a standalone node"
    assert back_up(30) == (False, [30])
    assert back_up(0) == (True, [0, 30])
    assert back_up(3) == (True, [3, 30]), "another backup does not clear the suspicion"
    good, suspect = sorted(glob.glob(folder + "/2*"))
    run(TOOL, "backup", "verify", "--newest", folder, code=3)
    assert good in run(TOOL, "restore", folder, "--config", new.file, code=2) and not os.path.exists(new.dir)
    assert good in run(TOOL, "export", site.path("dump.rdb"), "--from", folder, code=1)
    assert "3 keys" in run(TOOL, "restore", suspect, "--config", new.file)
    assert back_up(3, "--accept-shrinkage") == (False, [3])
    run(TOOL, "backup", "verify", "--newest", folder)

    new.start().ready()
    wait(lambda: "too few nodes" in run(TOOL, "status", "-p", new.port, code=None), "the restored node misses the others")


def test_backup_dated_in_the_future(site):
    node, = site.cluster(1)
    client, folder = node.client(), site.path("backups")

    def back_up(keys, *launcher):
        client.ok("MSET", *[word for number in range(keys) for word in (number, "value")])
        run(*launcher, TOOL, "backup", folder, "--keep", 2, "-p", node.port, env={"FAKETIME_DONT_FAKE_MONOTONIC": "1"})
        return [backup["keys"] for backup in json.loads(run(TOOL, "backup", "list", folder, "-o", "json"))["backups"]]
    back_up(20, "faketime", "-f", "+365d")
    assert [back_up(keys) for keys in (21, 22, 23)] == [[21, 20], [22, 21], [23, 22]]
    client.ok("FLUSHALL")
    assert back_up(1) == [1, 23, 22]
    run(TOOL, "backup", "verify", "--newest", folder, code=3)

    with open(min(glob.glob(folder + "/2*")) + "/manifest", "a") as manifest:
        manifest.write("damage")
    assert "23" in run(TOOL, "backup", "list", folder, code=1)
    assert "local path" in run(TOOL, "backup", "s3:bucket/x", "-p", node.port, code=64)


def test_first_backup_is_empty(site):
    node, = site.cluster(1)
    folder, new = site.path("backups"), site.node("r1")
    new.write()
    assert "no keys" in run(TOOL, "backup", folder, "-p", node.port)
    run(TOOL, "backup", "verify", "--newest", folder, code=3)
    assert "suspect" in run(TOOL, "restore", folder, "--config", new.file, code=2)
    run(TOOL, "restore", *glob.glob(folder + "/2*"), "--config", new.file)
    run(TOOL, "backup", folder, "--accept-shrinkage", "-p", node.port)
    run(TOOL, "backup", "verify", "--newest", folder)
    assert "can write" not in run(TOOL, "backup", "verify", site.path("missing"), code=2)
    assert "a node's data" in run(TOOL, "backup", node.dir, "-p", node.port, code=1)


def test_backup_as_root(site):
    """The scheduled backups of the directory's owner must go on after root has taken one."""
    if os.geteuid() != 0:
        pytest.skip("needs root")
    node, = site.cluster(1)
    node.client().ok("SET", "key", 1)
    folder, nobody = site.path("backups"), 65534
    os.chmod(site.dir, 0o755)
    os.mkdir(folder)
    os.chown(folder, nobody, nobody)
    as_owner = "setpriv", "--reuid", nobody, "--regid", nobody, "--clear-groups", shutil.copy(TOOL, site.dir)
    run(TOOL, "backup", folder, "-p", node.port)
    run(*as_owner, "backup", "verify", folder)
    assert "removed" in run(*as_owner, "backup", folder, "--keep", 1, "-p", node.port)

    # What the owner cannot remove is reported, but prevents no backup.
    os.makedirs(folder + "/unfinished-old/inner")
    assert "backup was taken" in run(*as_owner, "backup", folder, "--keep", 2, "-p", node.port, code=1)
    assert len(glob.glob(folder + "/2*")) == 2


def test_recovery_as_root(site):
    """A node that runs as its own user must be able to open what root has written for it."""
    if os.geteuid() != 0:
        pytest.skip("needs root")
    members, nobody = site.cluster(3), 65534
    members[0].client().ok("SET", "key", 1)
    for node in members:
        node.stop()
    directory = members[0].dir
    run("chown", "-R", nobody, directory)
    for arguments in ("check", "--repair"), ("recover", "--force"):
        # Whether the command itself creates a segment depends on timing.
        os.chown(min(glob.glob(directory + "/wal-*")), 0, 0)
        run(TOOL, *arguments, directory)
        assert run("find", directory, "-user", "root") == "", arguments[0]


def test_configuration_mistakes(site):
    assert "hunter2" not in site.node("n1", "requirepas hunter2").refusal()
    assert "backup-dir" in site.node("n1", "backup-dir /dev/null/backups").refusal()
