"""JSON documents and Bloom filters move in and out. CI has no build of the real modules: `module_formats` writes their
values, and with `module_types.c` a real server holds them."""

import json
import os

from ..harness import TOOL, run, wait
from ..harness.keys import wait_until_sent
from ..harness.marks import with_references
from ..harness.nodes import references
from .module_formats import SMALL, bloom_filter, document, large_document, module_value, text, write_file

ITEMS = [b"item %d" % number**3 for number in range(500)]


@with_references("redis8")
def test_files(site, reference):
    skein = site.skein(1, "initial-groups 4")
    ours, checker = site.client(skein.base), os.path.join(os.path.dirname(references()[reference]), "redis-check-rdb")
    documents = {"small": SMALL, "scalar": 7, "large": large_document()}
    filters = {"grown": bloom_filter(ITEMS, 100), "wide": bloom_filter(ITEMS, 3_200_000)}
    paths = [write_file(site.path("%d.rdb" % version), {name: document(value, version) for name, value in documents.items()} | filters, [])
             for version in (3, 4)]

    def load(path):
        output = run(checker, path)
        assert "RDB looks OK" in output and "5 keys read" in output, output
        output = run(TOOL, "import", path, "-p", skein.base, "--flush")
        assert "ReJSON-RL" in output and "MBbloom--" in output and "warning" not in output, output
        for name, value in documents.items():
            assert ours("JSON.GET", name) == text(value), (path, name)
        for name, value in filters.items():
            assert set(ours("BF.MEXISTS", name, *ITEMS)) == {1}
            assert ours("DUMP", name)[1:-10] == value, (path, name)

    for path in paths:
        load(path)
    assert ours("DUMP small")[1:-10] == document(SMALL)
    run(TOOL, "export", site.path("exported.rdb"), "-p", skein.base)
    run("redis-cli", "-p", skein.base, "--rdb", site.path("streamed.rdb"))
    load(site.path("exported.rdb"))
    load(site.path("streamed.rdb"))


def test_left_out(site):
    skein = site.skein(1)
    ours = site.client(skein.base)
    path = write_file(site.path("dump.rdb"), {
        "deep": document(json.loads("[" * 129 + "]" * 129)), "newer": document(1, version=5),
        "valkey": module_value("bloomfltr", 1, 1), "good": document(SMALL)}, [b"index"])
    output = run(TOOL, "import", path, "-p", skein.base, code=1)
    assert all("such as '%s'" % name in output for name in ("deep", "newer", "valkey")), output
    assert ours("DBSIZE") == 0
    assert "warning: search indexes" in run(TOOL, "import", path, "-p", skein.base, "--skip-unsupported")
    assert ours("KEYS *") == [b"good"]


@with_references("redis8")
def test_live(site, reference):
    """In through the file, the stream and the cut-over's repair. Then back out to a replica."""
    run("clang", "-shared", "-fPIC", os.path.join(os.path.dirname(__file__), "module_types.c"), "-o", site.path("types.so"))
    source, skein = site.redis(reference, "--loadmodule", site.path("types.so")), site.skein(1, "initial-groups 4")
    theirs, ours, url = site.client(source.port), site.client(skein.base), "redis://127.0.0.1:%d" % source.port
    large = large_document()
    write_file(source.dir + "/dump.rdb", {"small": document(SMALL), "large": document(large), "filter": bloom_filter(ITEMS, 100)})
    assert theirs("DEBUG RELOAD NOSAVE") == "OK"
    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    theirs.many([["RESTORE", "restored", 5000_000, theirs("DUMP large")], ["JSON.SET", "streamed", "$", "[1, 2e0]"]])
    wait(lambda: ours("JSON.GET streamed") == b"[1,2.0]", "the stream is applied")
    importer.kill()
    ours.many([["CLIENT", "IMPORT-SOURCE", "ON"], ["JSON.SET", "large", "$.list[7].z[5]", "1"], ["BF.ADD", "filter", "other"]])
    output = run(TOOL, "import", url, "-p", skein.base, "--cut-over")
    assert "compared 5 keys: 2 differed" in output, output
    ours = site.client(skein.base)
    assert ours("JSON.GET large") == ours("JSON.GET restored") == text(large)
    assert ours("BF.CARD filter") == len(ITEMS)

    theirs.many([["CONFIG", "SET", "min-replicas-to-write", 0], ["REPLICAOF", "127.0.0.1", skein.base]])
    wait_until_sent(ours)
    # The test's module knows no paths, so it could not follow an edit of the large document.
    assert ours.many([["JSON.SET", "large", "$", text([large])], ["JSON.DEL", "small", "$.z"], ["BF.ADD", "filter", "other"]]) == ["OK", 1, 1]
    run(TOOL, "export", url, "--cut-over", "-p", skein.base)
    assert theirs("CONFIG SET rdbcompression no") == "OK"
    for name in "small", "large", "filter":
        assert theirs("DUMP", name)[:-10] == ours("DUMP", name)[:-10], name


@with_references("redis8")
def test_export_accepts_what_redisjson_changes(site, reference):
    """The test writes to the replica what the real module would hold: a neighboring double, and members in another order."""
    run("clang", "-shared", "-fPIC", os.path.join(os.path.dirname(__file__), "module_types.c"), "-o", site.path("types.so"))
    replica, skein = site.redis(reference, "--loadmodule", site.path("types.so"), "--replica-read-only", "no"), site.skein(1)
    theirs, ours = site.client(replica.port), site.client(skein.base)
    assert ours("JSON.SET", "k", "$", '{"a":[0.9762551055929201],"b":1}') == theirs("REPLICAOF", "127.0.0.1", skein.base) == "OK"
    wait_until_sent(ours)
    wait(lambda: theirs("EXISTS k") == 1, "the replica has the document")
    command = TOOL, "export", "redis://127.0.0.1:%d" % replica.port, "--cut-over", "-p", skein.base
    for different in '{"a":[0.97625510559],"b":1}', '{"a":[0.9762551055929201],"b":1.0}', '{"a":[0.9762551055929201],"c":1}':
        assert theirs("JSON.SET", "k", "$", different) == "OK"
        assert "'k'" in run(*command, code=1)
    assert theirs("JSON.SET", "k", "$", '{"b":1,"a":[0.97625510559292]}') == "OK"
    assert "warning: RedisJSON has reordered members or changed the last digit" in run(*command)
