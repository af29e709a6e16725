"""Backups, exports, imports and data directories of clusters whose groups merge."""

import concurrent.futures
import glob
import os
import shutil
import signal

from ..harness import TOOL, run, wait
from ..harness.cluster import Cluster, Node
from ..harness.resp import call
from .load import Load, balances
from .test_cycles import fill


def restored(site, backup, name, *options):
    """A client of a new node that has the backup."""
    node = Node(site, name)
    node.write()
    run(TOOL, "restore", backup, "--config", node.file, *options)
    return site.client(node.start().wait_until_serving().port)


def recovered(site, name, *directories):
    """A client of the node that is made of a copy of one directory, or of several directories."""
    node = Node(site, name, "join yes")
    if len(directories) == 1:
        sources = [shutil.copytree(directories[0], node.dir)]
    else:
        sources = [*directories, "--into", node.dir]
    run(TOOL, "recover", *sources, "--node-name", name, "--force")
    run(TOOL, "check", node.dir)
    return site.client(node.start().wait_until_serving().port)


def test_backup_that_a_merge_overtakes(site):
    cluster = Cluster(site, "initial-groups 4", "auto-merge no")
    fill(cluster, 2)
    load, backups = Load(site.cleanup, cluster), site.path("backups")
    wait(lambda: len(load.transfers) > 20, "there are transfers")

    def has_fetched(group):
        return glob.glob(backups + "/unfinished-*/g%d-*.snap" % group)

    def stop_midway():
        backup = site.tool("backup", backups, "-p", cluster.port)
        # Without a pause, since the other groups follow within milliseconds.
        while not has_fetched(1) and backup.process.poll() is None:
            pass
        backup.process.send_signal(signal.SIGSTOP)
        if not has_fetched(4) and has_fetched(1):
            return backup
        backup.process.send_signal(signal.SIGCONT)
        assert backup.process.wait(120) == 0, backup.output()
        shutil.rmtree(backups)
    backup = wait(stop_midway, "a backup is stopped between two groups", 60)
    assert "group 5 has the slots 0 to 8191" in cluster.tool("group", "merge", 1, 2)
    assert "group 6 has the slots 8192 to 16383" in cluster.tool("group", "merge", 4, 3)
    backup.process.send_signal(signal.SIGCONT)
    assert backup.process.wait(120) == 0, backup.output()
    load.finish()
    assert sorted(os.path.basename(path)[:2] for path in glob.glob(backups + "/*/*.snap")) == ["g0", "g5", "g6"]
    for client in restored(site, backups, "same"), restored(site, backups, "divided", "--groups", 3):
        assert any(balances(client))
        assert [sum(balances(client)), len(client("KEYS key:*"))] == [0, 2000]


def test_import_and_export(site):
    source, target = [Cluster(site, "initial-groups 2", "auto-merge no", "enable-debug-command yes") for _ in range(2)]
    fill(source, 5)
    source.tool("group", "merge", 1, 2)
    source.tool("export", site.path("dump.rdb"))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        importing = pool.submit(target.tool, "import", site.path("dump.rdb"))
        target.tool("group", "merge", 1, 2)
        assert "imported 5000 keys" in importing.result()
    assert call(target.port, "DEBUG", "DIGEST") == call(source.port, "DEBUG", "DIGEST")


def test_check_and_recover(site):
    """One merge has ended, and the parents of the next one are still there."""
    cluster = Cluster(site, "initial-groups 3", "auto-merge no", "wal-max-size 16mb")
    load = Load(site.cleanup, cluster)
    cluster.tool("group", "merge", 1, 2)
    assert "group 5 has the slots 0 to 16383" in cluster.tool("group", "merge", 3, 4)
    load.finish()
    for node in cluster.nodes:
        # Afterwards its log has all that the clients wrote.
        wait(lambda: call(node.port, "SKEIN.SNAPSHOT", "SYNC", 5)[:1] != b"-" and call(node.port, "SAVE") == b"+OK", node.name + " has saved")
    for node in cluster.nodes:
        node.kill()
    directories = [node.dir for node in cluster.nodes]
    for directory in directories:
        run(TOOL, "check", directory)
    load.compare(recovered(site, "alone", directories[0]))
    load.compare(recovered(site, "joint", *directories[1:]))
