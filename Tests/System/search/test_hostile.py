"""Queries, schemas, aggregations and documents that are meant to crash or stall a node end in an error or in bounded time, without an election."""

import json
import math
import random
import time

from ..documents.support import elections
from ..harness import GONE
from ..harness.marks import variants
from ..harness.resp import encoded
from .support import blob, found, is_error, three_nodes, write_all

COUNT, SECONDS_MAX = 3000, 20
SCHEMA = "words TEXT tag TAG n NUMERIC place GEO v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE"
NUMBERS = -1, 2**31, 2**63 - 1, -2**63, 2**64, "nan", "inf", "1e999", ""
VALID = [
    '@words:(common | "w1 common") -@tag:{t1 | t2*} ~w3*', "(@n:[(1 $n] @place:[1 2 300 km])=>[KNN $n @v $v AS d]",
    "@v:[VECTOR_RANGE 0.5 $v]=>{$YIELD_DISTANCE_AS: d} (*mon)=>{$weight: 2.5}", r'@tag:{"a b" | a\ b | $n} ismissing(@tag)', "%%comon%% | w'w?*1' @tag:{w't*'}",
]
EXPRESSIONS = ["(@n + 1) * -2 ^ 3 % 7 / @n", "@tag == 't1' && !(@n >= 3 || exists(@words))", 'substr(upper(@tag), 1, floor(@n))',
               "parsetime(timefmt(@n * 1e9, '%c %j'), '%c %j') + month(@n)"]


def search(query, *options, vector=blob([1, 2])):
    return "FT.SEARCH", "index", query, *options, "PARAMS", 4, "v", vector, "n", 5, "DIALECT", 2


def aggregate(*steps):
    return "FT.AGGREGATE", "index", "*", "LOAD", 3, "@n", "@tag", "@words", *steps


def malformed():
    """Each must be refused."""
    for query in ("(" * 100_000, "(" * 20_000 + "a" + ")" * 20_000, "-(" * 20_000 + "a" + ")" * 20_000, "@words:(" * 5000, "@tag:{", "@n:[1", "@n:[a b]",
                  "@n:[nan nan]", "@n:[$missing 1]", "@place:[1 2 -3 km]", "@place:[1e9 2 3 km]", "@place:[1 2 3 parsec]", "*=>[KNN -1 @v $v]",
                  "*=>[KNN 1 @n $v]", "*=>[KNN 1 @v $n]", "*=>[KNN %d @v $v]" % 2**64, "@v:[VECTOR_RANGE nan $v]", "a=>{$weight: x}"):
        yield search(query)
    for option in "RETURN", "INKEYS", "INFIELDS", "PARAMS":
        for number in NUMBERS:
            yield "FT.SEARCH", "index", "*", option, number, "a"
    for number in NUMBERS:
        for step in "LOAD", "GROUPBY", "SORTBY":
            yield "FT.AGGREGATE", "index", "*", step, number, "@n"
        yield aggregate("GROUPBY", 0, "REDUCE", "SUM", number, "@n")
        yield aggregate("GROUPBY", 0, "REDUCE", "QUANTILE", 2, "@n", number)
        yield "FT.CURSOR", "READ", "index", number
        for option in "PREFIX", "STOPWORDS":
            yield "FT.CREATE", "new", option, number, "a", "SCHEMA", "n", "TAG"
        yield "FT.CREATE", "new", "SCHEMA", "v", "VECTOR", "FLAT", 6, "TYPE", "FLOAT32", "DIM", number, "DISTANCE_METRIC", "L2"
        yield "FT.CREATE", "new", "SCHEMA", "v", "VECTOR", "FLAT", number, "TYPE", "FLOAT32"
    for expression in "(" * 100_000, "(" * 20_000 + "1" + ")" * 20_000, "abs(" * 20_000 + "1" + ")" * 20_000, "1 +", "'", "@missing", "nothing(1)":
        yield aggregate("APPLY", expression, "AS", "x")
    yield "FT.CREATE", "new", "SCHEMA", *[word for n in range(100_000) for word in ("f%d" % n, "TAG")]
    yield "FT.CREATE", "new", "ON", "JSON", "SCHEMA", "$" + "[?(@" * 5000 + ")]" * 5000, "AS", "a", "TAG"
    yield "FT.CREATE", "x" * 10_000_000, "SCHEMA", "n", "TAG"
    # The reply would repeat the name in each row.
    yield search("*", "RETURN", 3, "n", "AS", "x" * 1_000_000, "LIMIT", 0, COUNT)
    yield search("common @tag:{%st1}" % ("a|" * 400_000))
    yield aggregate("LOAD", 110_000, *["f%d" % min(n, 1000) for n in range(110_000)])
    yield aggregate(*[word for n in range(18) for word in ("APPLY", "split('a,b')", "AS", "x%d" % n)], "GROUPBY", 18, *["@x%d" % n for n in range(18)])


def extreme():
    """Each may succeed or be refused."""
    for count in 200, 4000, 100_000:
        for unit in "*om*", "-w1", "~common", "@n:[-inf +inf]", "@tag:{*t*}", "@place:[0 0 20000 km]", "@v:[VECTOR_RANGE 2 $v]", "%%%w11%%%", "w'*?*1'":
            yield search(" | ".join([unit] * count), "WITHSCORES", "HIGHLIGHT")
        yield search("common", "LIMIT", 0, COUNT, "HIGHLIGHT", "TAGS", "<" * count, ">" * count)
        yield search("common", *["HIGHLIGHT", "FIELDS", 1, "words"] * count)
        yield search("%%%" + "w" * count + "%%%")
        yield search("w'%sb'" % ("*?" * count))
        yield "FT.EXPLAIN", "index", "(" * 90 + "common " * count + ")" * 90
        yield aggregate("APPLY", "timefmt(@n, '%s')" % ("%999999999c" * count), "AS", "x")
        yield aggregate("APPLY", "+".join(["strlen(timefmt(1, '%s'))" % ("%s" * 90)] * min(count, 150)), "AS", "x")
        yield "FT.SEARCH", "index", "aa|bb " * min(count, 2000)
        yield search('"%s"' % ("common " * count))
        yield search("common " * count, "SLOP", 1000)
        yield search("-" * count + "common")
        yield search("*", "LIMIT", 0, COUNT, "RETURN", count, *["words"] * count)
        yield aggregate("APPLY", "+".join(["@n"] * count), "AS", "x")
        yield aggregate("FILTER", "!" * count + "1")
        yield aggregate(*["SORTBY", 2, "@n", "DESC", "MAX", COUNT, "APPLY", "-@n", "AS", "n"] * count)
        yield aggregate("GROUPBY", 1, "@n", *[word for n in range(count) for word in ("REDUCE", "TOLIST", 1, "@words", "AS", "r%d" % n)])
    yield aggregate(*["APPLY", 'format("%s%s", @words, @words)', "AS", "words"] * 60)
    # All combinations of NaN and 0 once had the same hash.
    yield ("FT.AGGREGATE", "index", "@n:[0 1]", "APPLY", "@n/@n-1", "AS", "x", "GROUPBY", 0,
           *[word for n in range(14) for word in ("REDUCE", "TOLIST", 1, "@x", "AS", "l%d" % n)], "GROUPBY", 14, *["@l%d" % n for n in range(14)])
    yield aggregate(*["APPLY", "split($p, ',', 'a')", "AS", "x"] * 120, "PARAMS", 2, "p", "a" * 900_000, "DIALECT", 2, "TIMEOUT", 1000)
    yield search("x" * 5_000_000)
    yield search("*%s*" % ("a" * 3000 + "b"))
    yield search(b"\xff\xc0\0 @tag:{\xed\xa0\x80}")
    for vector in [math.nan, 1], [math.inf, -math.inf], [0, 0], [3e38, 3e38]:
        yield search("*=>[KNN 10 @v $v]", vector=blob(vector))
    for number in NUMBERS:
        yield search("*=>[KNN %s @v $v]" % number)
        yield search("common=>{$weight: %s}" % number, "WITHSCORES")
        yield search("@place:[0 0 %s m]" % number)
        for options in ("LIMIT", number, number), ("LIMIT", 1, number), ("LIMIT", number, 1), ("TIMEOUT", number):
            yield search("*", *options)
            yield aggregate(*options)
        yield search("common w1", "SLOP", number)
        yield aggregate("SORTBY", 1, "@n", "MAX", number)
        yield aggregate("WITHCURSOR", "COUNT", number, "MAXIDLE", number)
        yield aggregate("GROUPBY", 0, "REDUCE", "RANDOM_SAMPLE", 2, "@n", number)
        for expression in "@n % 0", "@n / 0", "{0} % -1", "{0} ^ {0}", "floor({0})", "substr(@tag, {0}, {0})", "timefmt({0})", "year({0})":
            yield aggregate("APPLY", expression.format(number), "AS", "x", "GROUPBY", 1, "@x", "REDUCE", "STDDEV", 1, "@x", "SORTBY", 1, "@x")


def documents():
    """Each is followed by a query, which waits until it is indexed."""
    for field, value in [("words", " ".join("u%d" % n for n in range(500_000))), ("words", "a" * 4_000_000), ("words", b"\xff\xfe\\" * 1000),
                         ("words", "common " * 300_000), ("tag", ",".join(map(str, range(300_000)))), ("tag", "," * 1_000_000), ("n", "nan"),
                         ("n", "9" * 100_000), ("place", "nan,nan"), ("place", "1e300,91"), ("v", "short"), ("v", blob([math.nan, math.inf])), ("v", blob([0, 0]))]:
        yield "HSET", "h:hostile", field, value
        yield search('("common common" | *aab* | -@tag:{1*})=>[KNN 5 @v $v]', "NOCONTENT", "SORTBY", "n")
        yield search("common | %%%u1234%%% | w'*a*b'", "HIGHLIGHT")
        yield "FT.TAGVALS", "index", "tag"
        yield "DEL", "h:hostile"
    yield "FT.CREATE", "paths", "ON", "JSON", "SCHEMA", "$" + "..*" * 12, "AS", "all", "TAG", "$..*", "AS", "some", "TEXT"
    for value in '{"a":' * 120 + '"x"' + "}" * 120, json.dumps(["x"] * 200_000):
        yield "JSON.SET", "j:hostile", "$", value
        yield "FT.SEARCH", "paths", "*", "RETURN", 1, "$" + "..*" * 12
    yield "FT.DROPINDEX", "paths"
    # Each group has enough distinct words to use up what a slice may take.
    yield "FT.CREATE", "wordy", "PREFIX", 1, "w:", "SCHEMA", "words", "TEXT"
    for n in range(300):
        yield "HSET", "w:%d" % n, "words", " ".join("u%dx%d" % (n, each) for each in range(200))
    yield "FT.SEARCH", "wordy", "|".join(["*zz*"] * 4000), "LIMIT", 0, 0
    yield "FT.DROPINDEX", "wordy", "DD"


def mutations(chance, count):
    def mutate(text, others):
        for _ in range(chance.randint(1, 3)):
            at, other = chance.randrange(len(text) + 1), chance.choice(others)
            piece = chance.choice(["", chance.choice("\\\"'$%*@(){}[]|-~\0é"), other[chance.randrange(len(other)):][:9], str(chance.choice(NUMBERS))])
            text = text[:at] + piece + text[at + chance.choice([0, 1, 4, 99]):]
        return text

    for _ in range(count):
        yield *search(mutate(chance.choice(VALID), VALID), "HIGHLIGHT")[:-1], chance.choice([1, 2, 2])
        yield "FT.AGGREGATE", "index", "@n:[0 5]", "APPLY", mutate(chance.choice(EXPRESSIONS), EXPRESSIONS), "AS", "x"


@variants("groups", [1, 16], slow=[1])
def test_bounded_without_an_election(site, groups):
    # The short form shares the processors with other tests.
    cluster = three_nodes(site, groups, *site.size(["election-timeout 2000"], []))
    client = site.client(cluster.nodes()[0][1])
    client.connection.socket.settimeout(3 * SECONDS_MAX)
    assert client("FT.CREATE index PREFIX 1 h: SCHEMA " + SCHEMA) == "OK"
    write_all(client, [["HSET", "h:%d" % n, "words", "w%d common " % n * 10, "tag", "t%d" % n, "n", n, "place", "%d,%d" % (n % 180, n % 80),
                        "v", blob([n, 1])] for n in range(COUNT)])

    before, times, failures = elections(cluster), [], []
    inputs = [(words, True) for words in malformed()]
    inputs += [(words, False) for words in (*extreme(), *documents(), *mutations(random.Random(site.seed), site.size(300, 10_000)))]
    for words, must_fail in inputs:
        title, started = "%s (%d words)" % (" ".join("%.70r" % (word,) for word in words[:14]), len(words)), time.monotonic()
        try:
            client.connection.send(encoded(*words))
            # The clock stops at the first bytes: beside the other tests' threads, Python takes seconds to parse a long reply.
            client.connection.receive_more()
            times.append((time.monotonic() - started, title))
            reply = client.reply()
        except GONE as error:
            raise AssertionError("\n".join([*failures, "%s: %s" % (title, error)])) from None
        if must_fail and not is_error(reply) or times[-1][0] > SECONDS_MAX:
            failures.append("%s: %.200r after %.1f s" % (title, reply, times[-1][0]))
        if times[-1][0] > 0.1 and (now := elections(cluster)) != before:
            failures.append("%s: an election, after %.1f s" % (title, times[-1][0]))
            before = now
    assert not failures, "\n".join(failures)
    for port in cluster.ports:
        assert len(found(site.client(port), "index", "common")) == COUNT
    assert elections(cluster) - before == set()
    print("%d inputs; the slowest took %.2f s: %.200s" % (len(times), *max(times)))
