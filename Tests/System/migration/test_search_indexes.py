"""A live import copies search indexes. CI has no build of the real modules: with `search_module.c`, a real server replies to
FT.INFO as Redis's and Valkey's do."""

import os
import struct

from ..harness import TOOL, run, wait
from ..harness.keys import wait_until_sent
from ..harness.marks import with_references


def description(name, key_type, prefix, attributes, options=(), others=()):
    return ["index_name", name, "index_options", [], "index_definition", ["key_type", key_type, "prefixes", [prefix], *options, "default_score", "1"],
            "attributes", [["identifier", identifier, "attribute", alias, "type", *rest] for identifier, alias, *rest in attributes], *others]


REDIS = description("redis", "HASH", "h:", [
    ("title", "t", "TEXT", "WEIGHT", "2", "SORTABLE", "UNF", "NOSTEM"), ("tags", "tags", "TAG", "SEPARATOR", ";", "CASESENSITIVE", "INDEXMISSING"),
    ("n", "n", "NUMERIC", "SORTABLE", "UNF"),
    ("v", "v", "VECTOR", "algorithm", "HNSW", "data_type", "FLOAT32", "dim", 2, "distance_metric", "L2", "M", 8, "ef_construction", 50),
], ["filter", "@n != 97", "default_language", "german", "payload_field", "__payload"], ["stopwords_list", ["der"]])
VALKEY = description("valkey", "JSON", "j:", [
    ("$.tags", "tags", "TAG", "SEPARATOR", "", "CASESENSITIVE", "0", "size", "7"),
    ("$.v", "v", "VECTOR", "index", ["capacity", 10, "dimensions", 3, "distance_metric", "COSINE", "data_type", "FLOAT32", "algorithm", ["name", "FLAT"]]),
])
SHAPES = description("shapes", "HASH", "", [("s", "s", "GEOSHAPE", "coord_system", "FLAT")])
CREATED = {
    b"redis": "ON HASH PREFIX 1 h: FILTER @n != 97 LANGUAGE german STOPWORDS 1 der SCHEMA title AS t TEXT WEIGHT 2 NOSTEM SORTABLE UNF tags AS tags TAG SEPARATOR ; "
              "CASESENSITIVE INDEXMISSING n AS n NUMERIC SORTABLE UNF v AS v VECTOR HNSW 10 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 M 8 EF_CONSTRUCTION 50",
    b"valkey": "ON JSON PREFIX 1 j: SCHEMA $.tags AS tags TAG $.v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 3 DISTANCE_METRIC COSINE",
}


def lua(value):
    return "{%s}" % ", ".join(map(lua, value)) if isinstance(value, list) else repr(value)


def describe(client, *indexes, **aliases):
    names = {index[1]: index for index in indexes} | aliases
    table = ", ".join("%s = %s" % (name, lua(index)) for name, index in names.items())
    script = "if #ARGV == 0 then return %s end return ({%s})[ARGV[1]] or {err = 'Unknown index name'}" % (lua([index[1] for index in indexes]), table)
    assert client("FT.DESCRIBE", script) == "OK"


def declared(client):
    """The aliases of each index, whose definition must be as expected."""
    aliases = {}
    for name in client("FT._LIST"):
        info = client("FT.INFO", name)
        if isinstance(info, list):
            info = dict(zip(info[::2], info[1::2]))
            assert b" ".join(info[b"create_arguments"]).decode() == CREATED[name]
            aliases[name.decode()] = b" ".join(info[b"aliases"]).decode()
    return aliases


def with_search(site, reference):
    run("clang", "-shared", "-fPIC", os.path.join(os.path.dirname(__file__), "search_module.c"), "-o", site.path("search.so"))
    return site.redis(reference, "--loadmodule", site.path("search.so"))


@with_references("redis8")
def test_synonyms_stop_an_import(site, reference):
    source, skein = with_search(site, reference), site.skein(1)
    theirs = site.client(source.port)
    describe(theirs, REDIS)
    importer = site.tool("import", "redis://127.0.0.1:%d" % source.port, "-p", skein.base)
    importer.wait_for("in sync")
    assert theirs("FT.SYNUPDATE redis group car auto") == "OK"
    importer.wait_for("FT.SYNUPDATE is not supported")


@with_references("redis8")
def test_live(site, reference):
    source, skein = with_search(site, reference), site.skein(1, "initial-groups 4")
    theirs, ours, url = site.client(source.port), site.client(skein.base), "redis://127.0.0.1:%d" % source.port
    theirs.many([["HSET", "h:%d" % n, "title", "der Titel", "n", n, "v", struct.pack("<2f", n, 0)] for n in range(100)])
    describe(theirs, REDIS, SHAPES, saved=REDIS)
    output = run(TOOL, "import", url, "-p", skein.base, code=1)
    assert "Skein refuses the index 'shapes' (ERR GEOSHAPE is not supported)" in output, output
    assert [ours("DBSIZE"), ours("CONFIG GET import-mode")[1]] == [0, b"no"]

    importer = site.tool("import", url, "-p", skein.base, "--skip-unsupported")
    importer.wait_for("in sync")
    assert declared(ours) == {"redis": "saved"}
    assert ours("FT.SEARCH", "saved", "@t:titel @n:[97 +inf]", "NOCONTENT") == [2, b"h:98", b"h:99"]
    describe(theirs, REDIS, VALKEY, saved=REDIS, streamed=VALKEY)
    theirs.many([["FT._CREATEIFNX", "valkey"], ["FT._ALIASADDIFNX", "streamed", "valkey"]])
    wait(lambda: declared(ours) == {"redis": "saved", "valkey": "streamed"}, "the new index is copied")
    describe(theirs, REDIS, saved=REDIS)
    theirs("FT._DROPINDEXIFX valkey")
    wait(lambda: declared(ours) == {"redis": "saved"}, "the index is dropped")
    # The flush in the stream drops the index that the source has created again by then.
    theirs.many([["FLUSHALL"], ["FT._CREATEIFNX", "redis"], ["HSET", "h:new", "n", 1]])
    wait(lambda: ours("FT.SEARCH saved * NOCONTENT") == [1, b"h:new"], "the index is back after the flush")

    # An importer that continues has no file, and finds the alias in the cluster.
    importer.kill()
    describe(theirs, REDIS, VALKEY, saved=VALKEY)
    output = run(TOOL, "import", url, "-p", skein.base, "--cut-over")
    assert "continuing" in output and "search indexes: 2 copied, 0 left out" in output, output
    assert declared(ours) == {"redis": "", "valkey": "saved"}


@with_references("redis8")
def test_back_to_a_server_without_search(site, reference):
    replica, skein = site.redis(reference), site.skein(1)
    ours = site.client(skein.base)
    assert ours.many([["FT.CREATE", "index", "SCHEMA", "n", "TAG"], ["HSET", "k", "n", 1]]) == ["OK", 1]
    site.client(replica.port)("REPLICAOF", "127.0.0.1", skein.base)
    wait_until_sent(ours)
    command = TOOL, "export", "redis://127.0.0.1:%d" % replica.port, "--cut-over", "-p", skein.base
    assert ours("ACL SETUSER plain on nopass ~* +@all -ft._list") == "OK"
    output = run(*command, "--user", "plain", code=1)
    assert "ft._list" in output and "stopping the cluster's writes" not in output, output
    output = run(*command)
    assert "the search index 'index' is not copied: ERR unknown command 'FT.CREATE', with args beginning with: 'index' 'SCHEMA' 'n' 'TAG'" in output, output
