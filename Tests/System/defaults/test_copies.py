"""A process on a copy of a data directory is never taken for the original, and a real move needs an explicit step."""

import shutil
import signal
import subprocess
import time

from ..harness import TOOL, run, wait
from ..harness.marks import slow
from ..harness.resp import info
from .support import is_healthy, join


def copy_of(site, node):
    """A node with the same configuration and a snapshot of the directory, at other ports. It is not started."""
    copy = site.node(node.name, *node.lines)
    node.process.send_signal(signal.SIGSTOP)
    shutil.copytree(node.dir, copy.dir)
    node.process.send_signal(signal.SIGCONT)
    return copy


def grown_cluster(site):
    """Three nodes that know each other only from the cluster map, as under the operator."""
    first = site.node("n1").start().ready()
    members = [first, join(site, "n2", first), join(site, "n3", first)]
    first.lines.append("join yes")
    wait(lambda: all(map(is_healthy, members)), "three replicas")
    return members


def expect_all_serve(members):
    wait(lambda: all(map(is_healthy, members)), "a healthy cluster")
    for node in members:
        node.client().ok("SET", "k", node.name)
        assert "an old copy" not in node.log(), node.name + " was expelled"


def test_no_second_majority(site):
    members = grown_cluster(site)
    copies = [copy_of(site, node) for node in members]
    members[2].kill()
    # The copies reach the restarted node first.
    for node in members[:2]:
        node.process.send_signal(signal.SIGSTOP)
    for copy in copies[:2]:
        copy.start()
    members[2].start()
    time.sleep(3)
    reply = copies[0].client()("SET", "lock", "copy", "NX")
    assert reply.startswith(b"-CLUSTERDOWN"), reply
    for node in members[:2]:
        node.process.send_signal(signal.SIGCONT)
    expect_all_serve(members)
    members[2].client().ok("SET", "lock", "original", "NX")
    copies[0].logs("refused-by-peer", "a copy of its data directory")


def test_rolling_restart(site):
    members = grown_cluster(site)
    for node in members:
        # Each start raises the copy's boot number beyond the original's next one.
        copy = copy_of(site, node)
        for _ in range(2):
            copy.start()
            wait(lambda: copy.client()("PING"), "the copy runs")
            time.sleep(0.5)
            copy.kill()
        copy.start()
    for node in members:
        node.stop()
        members[node is members[0]].logs("peer-unverified peer=" + node.name)
        node.start()
        expect_all_serve(members)


def test_move_needs_a_command(site):
    first, second, old = grown_cluster(site)
    moved = copy_of(site, old).start()
    first.client().ok("SKEIN.MEET", "127.0.0.1", moved.port, moved.peer_port)
    first.logs("meet-failed", "n3 is running already")
    moved.kill()
    old.stop()
    shutil.rmtree(moved.dir)
    shutil.move(old.dir, moved.dir)
    moved.start()
    first.logs("peer-unverified peer=n3")
    assert not is_healthy(first)
    first.client().ok("SKEIN.MEET", "127.0.0.1", moved.port, moved.peer_port)
    second.logs("node-moved", "127.0.0.1:%d" % moved.peer_port)
    expect_all_serve([first, second, moved])
    first.kill()
    moved.client().ok("SET", "k", "the moved node votes")


def test_founders_move_by_their_configuration(site):
    members, moved = site.cluster(3), site.members(3)
    members[0].client().ok("SET", "before", "1")
    for old, new in zip(members, moved):
        old.stop()
        shutil.move(old.dir, new.dir)
    expect_all_serve([node.start() for node in moved])
    for node in moved:
        moved[0].logs("node-moved", "127.0.0.1:%d" % node.peer_port)
    assert join(site, "n4", moved[0]).client()("GET", "before") == b"$1"


def test_later_node_follows_the_founders(site):
    members, moved = site.cluster(3), site.members(3)
    later = join(site, "n4", members[0])
    expect_all_serve(members + [later])
    later.stop()
    for old, new in zip(members, moved):
        old.stop()
        shutil.move(old.dir, new.dir)
    later.lines = ["initial-cluster " + ",".join("%s=127.0.0.1:%d" % (node.name, node.peer_port) for node in moved + [later])]
    expect_all_serve([node.start() for node in moved + [later]])
    for node in moved:
        moved[0].logs("node-moved", "127.0.0.1:%d" % node.peer_port)
    later.client().ok("CONFIG", "SET", "once-max-size", "8mb")
    later.stop()
    later.lines = ["join yes"]
    expect_all_serve(moved + [later.start()])


def test_move_is_incomplete_while_the_node_reaches_no_peer(site):
    members, moved = site.cluster(3), site.members(3)
    members.append(join(site, "n4", members[0]))
    moved.append(site.node("n4", "join yes"))
    expect_all_serve(members)
    for old, new in zip(members, moved):
        old.stop()
        shutil.move(old.dir, new.dir)
    for node in moved:
        node.start()
    added = subprocess.run([TOOL, "node", "add", "127.0.0.1:%d" % moved[3].port, "--cluster-port", str(moved[3].peer_port), "--wait", "5",
                            "--host", "127.0.0.1:%d" % moved[0].ready().port], capture_output=True, text=True)
    assert added.returncode != 0 and "cannot reach any of its peers" in added.stderr, added


def archive(node, field):
    return info(node.port, "archive")["archive_" + field]


def archived_node(site):
    url = "file://" + site.path("archive")
    node = site.node("n1", "archive-url " + url).start().ready()
    write_and_archive(node, "before")
    return node, url


def write_and_archive(node, value):
    node.client().ok("SET", "k", value)
    wait(lambda: (archive(node, "lag_ms"), archive(node, "error")) == ("0", ""), "the archive has " + value)


def expect_refusal(node):
    wait(lambda: "another running cluster" in archive(node, "error"), "a report of the other cluster")


def test_archive_stays_with_the_original(site):
    original, url = archived_node(site)
    copy = copy_of(site, original).start().ready()
    copy.client().ok("SET", "k", "copy")
    expect_refusal(copy)
    original.stop()
    time.sleep(2)
    write_and_archive(original.start().ready(), "original")
    expect_refusal(copy)
    restored = site.node("restored")
    restored.write()
    run(TOOL, "restore", "--archive", url, "--config", restored.file)
    assert restored.start().ready().client()("GET", "k") == b"$original"
    assert archive(original, "gaps") == "0"


def test_recovered_copy_cannot_take_the_archive(site):
    original, _ = archived_node(site)
    copy = copy_of(site, original)
    run(TOOL, "recover", "--force", "--node-name", "clone", copy.dir)
    copy.name = "clone"
    original.stop()
    assert copy.start().ready().client()("GET", "k") == b"$before"
    wait(lambda: "cluster" in archive(copy, "error"), "the clone is refused")
    write_and_archive(original.start().ready(), "original")


@slow
def test_displaced_archiver_says_so(site):
    original, _ = archived_node(site)
    copy = copy_of(site, original)
    run("pkill", "-STOP", "-P", str(original.process.pid))
    site.cleanup.callback(subprocess.run, ["pkill", "-CONT", "-P", str(original.process.pid)])
    copy.start().ready()
    for number in range(3):
        write_and_archive(copy, "copy %d" % number)
    run("pkill", "-CONT", "-P", str(original.process.pid))
    expect_refusal(original)
    status = subprocess.run([TOOL, "status", "--host", "127.0.0.1:%d" % original.port], capture_output=True, text=True).stdout
    assert "another running cluster" in status and "up to date" not in status, status
    original.client().ok("SET", "k", "original")
    time.sleep(2)
    assert archive(original, "lag_ms") != "0"
