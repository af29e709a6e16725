"""Empty data directories found no second cluster, and nodes with one address count as one machine."""

import contextlib
import glob
import json
import os
import shutil
import time

from ..harness import SERVER, TOOL, nodes, run, wait
from ..harness.resp import call
from .support import is_healthy, join

# Three times as long as founders on this machine wait for a surviving member.
FOUNDING_SECONDS = 1.5


def take_volumes(members):
    """Stops the nodes, and leaves them empty mount points."""
    for node in members:
        node.kill()
    for node in members:
        os.rename(node.dir, node.dir + ".volume")
        os.mkdir(node.dir)


def expect_no_cluster(members):
    for node in members:
        nodes.wait_until_answering(node.port)
    time.sleep(FOUNDING_SECONDS)
    assert not any(" bootstrap " in node.log() for node in members), "they have founded a second cluster"
    for node in members:
        assert call(node.port, "SET", "lock", "second", "NX").startswith(b"-CLUSTERDOWN")


def records(site):
    return glob.glob(site.path("*.founded"))


def test_missing_volumes(site):
    members = site.cluster(3)
    members[0].client().ok("SET", "lock", "first", "NX")
    for node in members:
        node.ready()
    take_volumes(members)
    # The first start leaves files in the mount points.
    for _ in range(2):
        expect_no_cluster([node.start() for node in members])
        for node in members:
            node.kill()
    for node in members:
        assert sum(path in node.log() for path in records(site)) == 1, "the log names the file to delete"
        shutil.rmtree(node.dir)
    for node in members[:2]:
        os.rename(node.dir + ".volume", node.dir)
    for node in members:
        node.start()
    wait(lambda: call(members[2].port, "GET", "lock") == b"$first", "the node whose volume is still missing rejoins", 40)


def test_starting_afresh_with_the_script(site):
    cluster = site.skein(3)
    assert call(cluster.base, "SET", "old", "value") == b"+OK"
    assert len(glob.glob(cluster.dir + "/*.founded")) == 3
    cluster.revive()
    assert call(cluster.base, "EXISTS", "old") == b":0"


def test_single_node(site):
    node = site.node("single").start().ready()
    node.client().ok("SET", "key", "value")
    run(TOOL, "backup", site.path("backups"), "-p", node.port)
    node.stop()
    # As in a cluster that an earlier release has founded.
    record, = records(site)
    os.remove(record)
    take_volumes([node.start().ready()])
    assert record in node.refusal()

    run(TOOL, "restore", site.path("backups"), "--config", node.file)
    assert call(node.start().ready().port, "GET", "key") == b"$value"
    node.stop()
    shutil.rmtree(node.dir)
    os.remove(record)
    assert call(node.start().ready().port, "DBSIZE") == b":0"


def test_relative_directory_and_another_working_directory(site):
    node = site.node("single", "dir data")
    with contextlib.chdir(site.dir):
        node.start().ready().stop()
    os.mkdir(site.path("elsewhere"))
    with contextlib.chdir(site.path("elsewhere")):
        assert "has been a member of a cluster" in node.refusal()


def test_one_founder_keeps_its_record(site):
    members = site.cluster(3)
    for node in members:
        node.ready()
    take_volumes(members)
    for path in glob.glob(site.path("n[12]-*.founded")):
        os.remove(path)
    for node in members:
        node.start()
    wait(lambda: "refuses to take part" in members[0].log(), "the others name the node that is in the way", 40)


def test_places_of_the_record(site):
    """A configuration file in the data directory would go with the volume."""
    node, chosen = site.node("single"), site.path("state/record")
    node.environment = os.environ | {"SKEIN_FOUNDING_FILE": chosen}
    os.mkdir(node.dir)
    node.file = node.dir + "/skein.conf"
    node.start().ready().stop()
    assert len(records(site)) == 1, "the chosen place cannot be written, so the record is beside the directory"
    os.mkdir(site.path("state"))
    node.start().ready().stop()
    assert os.path.exists(chosen) and not records(site), "the record has moved"
    shutil.rmtree(node.dir)
    assert chosen in run(SERVER, "--port", node.port, "--dir", node.dir, code=1, env=node.environment)


def test_record_cannot_be_written(site):
    node = site.node("single")
    node.start().ready().stop()
    record, = records(site)
    os.remove(record)
    # Unlike permissions, this stops root too.
    os.mkdir(record + ".new")
    node.start().ready().client().ok("SET", "key", "value")
    node.logs("founding-not-recorded", "SKEIN_FOUNDING_FILE")


def test_founders_on_new_machines_yield_to_a_later_member(site):
    members = site.cluster(3)
    later = join(site, "n4", members[0])
    wait(lambda: is_healthy(later), "four healthy nodes")
    take_volumes(members)
    for path in records(site):
        os.remove(path)
    expect_no_cluster([node.start() for node in members])
    assert any("its peer n4 already belongs to a cluster" in node.log() for node in members)


def test_six_nodes_on_three_addresses(site):
    addresses = ["127.0.0.%d" % (1 + number // 2) for number in range(6)]
    members = [site.node("n%d" % number, "initial-groups 2", "auto-merge no") for number in range(1, 7)]
    founders = ",".join("%s=%s:%d" % (node.name, address, node.peer_port) for node, address in zip(members, addresses))
    for node, address in zip(members, addresses):
        node.lines += ["initial-cluster " + founders, "bind " + " ".join(dict.fromkeys([address, "127.0.0.1"]))]
        node.start()
    run(TOOL, "status", "--wait", "-p", members[0].ready().port)
    status = json.loads(run(TOOL, "status", "-o", "json", "-p", members[0].port, code=None))
    machines = {node.name: address for node, address in zip(members, addresses)}
    for group in status["groups"][1:]:
        assert len({machines[replica["node"]] for replica in group["replicas"]}) == 3, group
    assert status["majority_hosts"] == []


def test_one_machine_is_named_and_healthy(site):
    status = run(TOOL, "status", "--wait", "-p", site.cluster(3)[0].port)
    assert "HEALTHY" in status and "host 127.0.0.1 holds a majority of 1 group" in status
