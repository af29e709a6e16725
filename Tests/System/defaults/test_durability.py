"""Relaxed syncs need a confirmation when a cluster is founded, and are never hidden."""

import json
import shutil

from ..harness import TOOL, run, wait

RELAXED, CONFIRMATION = "appendfsync everysec", "allow-write-loss yes"


def test_lone_node_needs_confirmation(site):
    node = site.node("n1", RELAXED)
    assert CONFIRMATION in node.refusal()
    node.lines.remove(RELAXED)
    node.start().ready()
    assert "appendfsync" not in run(TOOL, "status", "-p", node.port)
    assert json.loads(run(TOOL, "status", "-o", "json", "-p", node.port))["relaxed_syncs"] is None


def test_restore_needs_confirmation(site):
    source = site.node("n1").start().ready()
    source.client().ok("SET", "key", "value")
    run(TOOL, "backup", site.path("backups"), "-p", source.port)
    node = site.node("r1", RELAXED)
    node.write()
    assert CONFIRMATION in run(TOOL, "restore", site.path("backups"), "--config", node.file, code=2)
    node.lines.append(CONFIRMATION)
    node.write()
    run(TOOL, "restore", site.path("backups"), "--config", node.file)


def test_only_founders_need_confirmation(site):
    members = site.members(3, RELAXED)
    for node in members:
        node.start()
    wait(lambda: any(node.process.poll() == 1 and "fatal a new cluster" in node.log() for node in members), "a founder refuses")
    for node in members:
        node.stop()
        assert "genesis" not in node.log()
    for node in members:
        node.start("--allow-write-loss", "yes")
    members[0].ready().client().ok("SET", "key", "value")
    run(TOOL, "status", "--wait", "--timeout", 60, "-p", members[0].port)

    for node in members:
        node.stop()
    shutil.rmtree(members[2].dir)
    for node in members:
        node.start()
    assert members[2].ready().client()("GET", "key") == b"$value"
    assert "can lose writes (%s)" % RELAXED in run(TOOL, "status", "-p", members[0].port, code=None).splitlines()[0]
    assert json.loads(run(TOOL, "status", "-o", "json", "-p", members[0].port, code=None))["relaxed_syncs"] == "everysec"
