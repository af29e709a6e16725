"""Files of the WAL that an operator moves away, deletes or puts back."""

import glob
import os
import subprocess
import time

import pytest

from ..harness import TOOL, wait
from ..harness.resp import call

SECOND = "wal-0000000000000002.log"
KEYS = 230


def fill(site, node):
    """Writes a little less than three segments of 8 MiB."""
    client = site.client(node.port)
    for number in range(KEYS):
        assert client("SET", number, os.urandom(100_000)) == "OK"


def tool(*words):
    done = subprocess.run([TOOL, *words], capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def start_without_second_segment(node):
    """Starts and stops the node alone, so that it repairs its log unseen. Then puts the file back."""
    segment, away = os.path.join(node.dir, SECOND), node.dir + ".away"
    os.rename(segment, away)
    node.start()
    wait(lambda: " ready " in node.log(), "the node has started")
    assert "log-damaged" in node.log()
    node.stop()
    assert "have not yet restored the lost entries" in tool("check", node.dir)[1]
    os.rename(away, segment)


def test_segment_put_back_after_a_repair(site):
    first, second, stale = site.cluster(3, "wal-max-size 64mb")
    stale.stop()
    fill(site, first)
    for node in first, second:
        node.stop()
    start_without_second_segment(second)
    advice = second.log()
    for node in second, stale:
        node.start()
    time.sleep(3)
    assert call(stale.port, "DBSIZE").startswith(b"-"), "two nodes that lack writes have formed a majority"
    assert second.process.poll() is not None and "Move this file away" in second.log()
    assert tool("check", second.dir)[0] == 1
    assert "Put the file back" not in advice
    os.remove(os.path.join(second.dir, SECOND))
    for node in second, first:
        node.start()
    assert [site.client(node.ready().port)("DBSIZE") for node in (first, second, stale)] == [KEYS] * 3


def test_outdated_state_copies_are_harmless(site):
    node = site.node("single")
    for number in range(3):
        copies = glob.glob(node.dir + "/wal-state-*") if number == 2 else []
        for path in copies:
            os.rename(path, path + ".away")
        assert site.client(node.start().ready().port)("SET", number, 1) == "OK"
        node.stop()
    for path in copies:
        os.rename(path + ".away", path)
    assert site.client(node.start().ready().port)("DBSIZE") == 3


def test_segment_lost_on_all_nodes(site):
    """The procedure of "If log files were moved or deleted" in recovery.md, after a second repair, which must keep the files of the first."""
    members = site.cluster(3, "wal-max-size 64mb")
    node = members[0]
    fill(site, node)
    for each in members:
        each.stop()
    for _ in range(2):
        start_without_second_segment(node)
    for path in glob.glob(node.dir + "/wal-state-*") + [node.dir + "/wal-mark"]:
        os.remove(path)
    for path in glob.glob(node.dir + "/wal-*.log"):
        if os.path.basename(path) > SECOND:
            os.remove(path)
    for path in glob.glob(node.dir + "/damaged-wal-*.log"):
        os.rename(path, path.replace("damaged-", ""))
    code, output = tool("recover", node.dir, "--force")
    assert code == 0, output
    node.lines = [line for line in node.lines if not line.startswith("initial-cluster")]
    assert site.client(node.start().ready().port)("DBSIZE") == KEYS


@pytest.mark.parametrize("count, survivors", [(1, 1), (3, 3), (3, 1)])
def test_snapshots_deleted_while_the_nodes_run(site, count, survivors):
    members = site.cluster(count, "wal-max-size 16mb")
    fill(site, members[0])

    def snapshots(node):
        return {os.path.basename(path).split("-")[0] for path in glob.glob(node.dir + "/*.snap")}

    for node in members:
        assert site.client(node.port)("SAVE") == "OK"
    wait(lambda: not any(os.path.exists(os.path.join(node.dir, SECOND)) for node in members), "the logs are truncated")
    running = members[:survivors]
    for node in members[survivors:]:
        node.kill()
    if survivors < count:
        wait(lambda: call(running[0].port, "SKEIN.HEALTH") == b"$unavailable", "the survivor has no leader")
        time.sleep(2)
    for node in running:
        for path in glob.glob(node.dir + "/*.snap"):
            os.remove(path)
    wait(lambda: all(snapshots(node) == {"g0", "g1"} for node in running), "the nodes have replaced the snapshots", 30)
    assert all("has deleted or moved the file" in node.log() for node in running)
    for node in running:
        node.stop()
    for node in members:
        node.start()
    assert [site.client(node.ready().port)("DBSIZE") for node in members] == [KEYS] * count


@pytest.mark.parametrize(
    "count, removed, truncated, message",
    [
        (1, "wal-*", None, "snapshots but no log"),
        (1, "wal-*", "*.snap", "snapshots but no log"),
        (3, "wal-state-*", None, "wal-state-* are missing"),
        (3, None, "wal-state-*", "wal-state-* are missing or damaged"),
    ],
)
def test_directory_with_missing_files_is_refused(site, count, removed, truncated, message):
    node = site.cluster(count)[0]
    assert site.client(node.port).many([["SET", "key", "1"], ["SAVE"]]) == ["OK"] * 2
    node.stop()
    for path in glob.glob(os.path.join(node.dir, removed)) if removed else []:
        os.remove(path)
    for path in glob.glob(os.path.join(node.dir, truncated)) if truncated else []:
        os.truncate(path, 0)
    node.start()
    wait(lambda: node.process.poll() is not None, "the node has refused to start")
    assert message in node.log()
    code, output = tool("check", node.dir)
    assert code == 1 and message in output
