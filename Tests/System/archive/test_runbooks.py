"""Runs the commands of docs/operating/backups.md as they are printed."""

import os
import re
import shutil
import time

from ..harness import TOOL, nodes, run, same, wait
from ..harness.cluster import Node
from ..harness.resp import info
from ..security.production import printed
from .load import Load, add_other_state, check_other_state
from .support import destroy, digest, wait_until_archived


class Runbook:
    """The code blocks of a section, in order. `places` maps the document's addresses and paths to those of the test."""

    def __init__(self, site, heading, members):
        self.site, self.blocks = site, printed("operating/backups.md", heading)
        self.next_url = "file://" + site.path("next-archive")
        self.places = {"s3://backups/skein-2": self.next_url, "s3://backups/skein": site.storage.url, "/etc/skein": site.dir}
        self.use(members)
        site.cleanup.push(lambda failure, *_: None if failure else same(self.blocks, [], "steps that were not followed"))

    def use(self, members):
        for number, node in enumerate(members, 1):
            self.places["10.0.0.%d:6379" % number] = self.places["10.0.0.%d" % number] = "127.0.0.1:%d" % node.port

    def next_block(self):
        pattern = "|".join(map(re.escape, sorted(self.places, key=len, reverse=True)))
        return re.sub(pattern, lambda match: self.places[match[0]], self.blocks.pop(0)).strip()

    def follow(self):
        """Runs the next block. A comment beside a command is something that it prints."""
        script = self.next_block()
        output = run("sh", "-ec", script, env=self.site.environment | {"PATH": os.path.dirname(TOOL) + ":" + os.environ["PATH"]})
        assert re.search("(?s)" + ".*".join(map(re.escape, re.findall("  # (.*)", script))), output), output
        return output

    def check_next_archive(self):
        wait(lambda: time.sleep(0.2) or self.site.report("archive", "list", self.next_url, code=None).get("ranges"), "the new archive has a point")


def test_wrong_command(site):
    cluster = site.cluster("initial-groups 4")
    client, carts = site.client(cluster.port), ["cart:%d" % number for number in range(200)]
    client.many([["SET", cart, "old"] for cart in carts[:100]])
    Runbook(site, "Setting up an archive", cluster.nodes).follow()
    wait_until_archived(cluster)
    Runbook(site, "Is the archive up to date?", cluster.nodes).follow()
    client.many([["SET", cart, "old"] for cart in carts[100:]])
    assert [client("FLUSHALL"), client("MSET cart:0 new later new")] == ["OK", "OK"]
    wait_until_archived(cluster)

    runbook = Runbook(site, "A wrong command", cluster.nodes)
    runbook.places["flushall-1-812"] = re.search(r"flushall-\S+", runbook.follow())[0]
    runbook.follow()
    assert client("DBSIZE") == 2
    runbook.follow()
    assert [client("DBSIZE"), client("MGET", "later", *carts)] == [201, [b"new"] * 2 + [b"old"] * 199]

    wait_until_archived(cluster)
    runbook.places["2026-12-18T09:30:00Z"] = site.listing()["ranges"][0]["to"]
    client("MSET cart:1 garbage later newest")
    wait_until_archived(cluster)
    runbook.follow()
    assert client("MGET cart:1 later") == [b"old", b"newest"]


def test_lost_cluster(site):
    old = site.primary("initial-groups 4")
    add_other_state(site.client(old.port))
    wait_until_archived(old)
    load = Load(old)
    load.run_for(site.size(2, 10))
    destroyed = destroy(old)
    load.finish()

    # The new nodes have the configuration of the old ones, with its archive-url.
    first, *others = old.nodes
    shutil.copy(first.file, site.path("skein.conf"))
    runbook = Runbook(site, "A lost cluster", old.nodes)
    runbook.follow()
    objects = site.objects()
    first.start().wait_until_serving()
    for node in others:
        nodes.wait_until_answering(node.start().port)
    runbook.follow()
    check_other_state(site, others[0].port)
    runbook.follow()
    runbook.check_next_archive()
    first.kill()
    count = load.judge(site.client(others[0].wait_until_serving().port))
    assert site.objects() == objects, "the old archive has changed"
    print(site.check_time(load.seconds_lost(count, destroyed), 3, "lost"))


def test_lost_region(site):
    primary, runbook = site.primary("initial-groups 8"), Runbook(site, "A lost region", [])
    assert runbook.next_block() == "standby-of " + site.storage.url
    load, standby = Load(primary), site.standby()
    runbook.use(standby.nodes)
    runbook.follow()
    add_other_state(site.client(primary.port))
    load.run_for(site.size(1, 20))
    newest = len(load.acknowledged) - 1
    for client in [site.client(node.port) for node in standby.nodes]:
        wait(lambda: client("GET", "count:%d" % newest) == b"%d" % newest, "the standby serves a recent write")
        assert re.match("READONLY .*standby", reply := client("SET new write")), reply

    destroyed = destroy(primary)
    load.finish()
    runbook.follow()
    assert [site.client(node.port)("SET new write") for node in standby.nodes] == ["OK"] * 3
    took = time.time() - destroyed
    leader, survivor, _ = sorted(standby.nodes, key=lambda node: not nodes.is_leader(node.port))
    leader.kill()
    client = site.client(survivor.wait_until_serving().port)
    assert client("APPEND new s") == 6
    lost = load.seconds_lost(load.judge(client), destroyed)
    check_other_state(site, survivor.port)
    runbook.use([survivor])
    runbook.follow()
    runbook.check_next_archive()
    print("%s; %s" % (site.check_time(took, 10, "promoted after"), site.check_time(lost, 5, "lost")))


def test_restore_drill(site):
    """With these settings, a drill's node that took over the archive would soon prune it."""
    cluster = site.primary("initial-groups 2", "archive-retention 1", "archive-base-interval 1", "archive-keep-bases 1", count=1)
    client = site.client(cluster.port)
    client.many([["SET", "cart:%d" % number, number] for number in range(100)])
    wait_until_archived(cluster)
    expected = digest(client)
    # So that any change is the drill's.
    cluster.nodes[0].kill()

    node = Node(site, "drill", "enable-debug-command yes", "archive-url " + site.storage.url, environment=site.environment)
    runbook = Runbook(site, "A restore drill", [])
    runbook.places |= {"/var/tmp/drill": node.dir, "7777": str(node.port)}
    time.sleep(0.5)
    objects = site.objects()
    runbook.follow()
    drill = site.client(node.start().wait_until_serving().port)
    assert "100" in runbook.follow()
    assert [digest(drill), drill("FLUSHALL"), info(node.port, "archive")["archive_enabled"]] == [expected, "OK", "0"]
    # Not even when it is told to.
    assert drill("CONFIG", "SET", "archive-url", site.storage.url) == "OK"
    wait(lambda: "belongs to" in info(node.port, "archive").get("archive_error", ""), "the archive refuses the other cluster")
    assert site.objects() == objects, "the archive has changed"
