"""Compiles the examples of docs/using/clients.md for go-redis, and counts exactly while nodes fail."""

import os
import re

from ..harness import ROOT, SLOWDOWN, run
from ..harness.marks import slow, variants
from ..harness.recipes import await_progress, examples, fail_each_node, section
from ..harness.resp import call
from ..harness.site import Background

UNPACKED = ROOT + "/.build/go-redis"  # by requirements.sh


def build(site, ports):
    connection, declarations, usage = examples(section("docs/using/clients.md", "Go: go-redis", ports), "go")
    with open(os.path.join(os.path.dirname(__file__), "count.go"), encoding="utf-8") as file:
        source = file.read().replace("// DECLARATIONS", declarations).replace("// STATEMENTS", connection + usage)
    # Debian's libraries need GOPATH mode, in which Go resolves "/v9" only for a package that has a go.mod.
    os.makedirs(site.path("src/count"))
    site.file("src/count/go.mod", "module count\n")
    site.file("src/count/count.go", source)
    run(UNPACKED + "/usr/lib/go-1.24/bin/go", "build", "-o", site.path("count"), "count", env={
        "GO111MODULE": "off", "CGO_ENABLED": "0", "GOROOT": UNPACKED + "/usr/lib/go-1.24", "GOCACHE": UNPACKED + "/cache",
        "GOPATH": site.dir + os.pathsep + UNPACKED + "/usr/share/gocode"})
    return site.path("count")


@slow
@variants("fault", ["kill", "freeze"])
def test_go_redis_through_failovers(site, fault):
    nodes = site.skein(3)
    program = Background(site, [build(site, nodes.ports), site.path("stop")])

    def replies():
        assert not program.process.poll(), program.output()[-3000:]
        return re.findall(r"^counted (\d+)$", program.output(), re.M)

    await_progress(lambda: len(replies()), "the program counts")
    for _ in fail_each_node(nodes, fault):
        await_progress(lambda: len(replies()), "the program counts without the node", more=500)
    site.file("stop", "")
    program.process.wait(60 * SLOWDOWN)
    counted = sorted(map(int, replies()))
    # A lost increment would repeat a number, and a repeated increment would skip one.
    assert counted == list(range(1, len(counted) + 1))
    assert [call(nodes.base, "GET", key) for key in ("counter", "visits", "greeting")] == [b"$%d" % len(counted), b"$1", b"$hello"]
    print("measured: go-redis %s counted to %d" % (re.search(r"version (\S+)", program.output()).group(1), len(counted)))
