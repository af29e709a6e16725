"""Random queries between random writes agree with the model. One group and sixteen get the same commands, and must send the same replies."""

import collections
import json
import math
import random
import time

from .model import SCHEMA, Model
from .support import blob, is_error, pairs, summary, three_nodes, when_ready
from .writes import Writes


def ordered(keys, field, documents, is_descending, is_json):
    """By the field and then by key, with missing values last."""
    present, missing = ([key for key in sorted(keys) if (field in documents[key]) == wanted] for wanted in (True, False))
    fold = str.lower if field == "title" and not is_json else lambda value: value
    return sorted(present, key=lambda key: fold(documents[key][field]), reverse=is_descending) + missing


def draw_search(model):
    """Returns the query with its options, and a function that checks the reply."""
    chance, documents, (query, matches) = model.chance, model.documents, model.query()
    # Rounding may swap two rows whose values are nearly equal, but not two whose values come from the same numbers.
    values, sources, tolerance, distances = {key: -math.fsum(scores) for key, scores in matches.items()}, matches, 1e-9, {}
    if chance.random() < 0.25:
        (field, name, distances), count = model.vector(), chance.choice([1, 3, 10, 100])
        query = "%s=>[KNN %d @%s $%s AS d]" % (query if query == "*" else "(%s)" % query, count, field, name)
        values = dict(sorted(((key, distances[key]) for key in matches if key in distances), key=lambda row: row[::-1])[:count])
        sources, tolerance = {key: documents[key][field] if field == "direction" else None for key in values}, 1e-6
    order, offset, count = sorted(values, key=lambda key: (values[key], key)), chance.choice([0, 0, 0, 2, 15]), chance.choice([1, 10, 10, 200])
    options = ["WITHSCORES", "RETURN", 2, "n", "d", "LIMIT", offset, count]
    if chance.random() < 0.35:
        field, is_descending = chance.choice(["n", "price", "title", "body", "code"]), chance.random() < 0.5
        order, tolerance = ordered(order, field, documents, is_descending, model.is_json), -1
        options += ["SORTBY", field, "DESC" if is_descending else "ASC"]

    def check(reply):
        keys, page = [key.decode() for key in reply[1::3]], order[offset:offset + count]
        assert (reply[0], len(set(keys))) == (len(order), len(page)), "the total and the number of rows"
        for key, wanted, score, fields in zip(keys, page, reply[2::3], map(pairs, reply[3::3])):
            if key != wanted and not (key in values and abs(values[key] - values[wanted]) <= tolerance and sources[key] != sources[wanted]):
                assert keys == page, "the order"
            assert math.isclose(float(score), sum(matches[key]), rel_tol=1e-9), "the score of %s: %s, expected %r" % (key, score, matches[key])
            if distances:
                assert abs(float(fields.pop(b"d")) - distances[key]) < 1e-6, "the distance of " + key
            assert fields == ({b"n": b"%d" % documents[key]["n"]} if "n" in documents[key] else {}), "the fields of " + key
    return [query, *options], check


def draw_aggregation(model):
    chance, (query, matches) = model.chance, model.query()
    least, size, groups = chance.randrange(400), chance.randint(1, 6), collections.defaultdict(list)
    for fields in map(model.documents.get, matches):
        if "n" in fields and fields.get("price", -1) > least:
            groups[fields["n"] // size].append(fields)
    reducers = {
        "COUNT 0": len, "SUM 1 @price": lambda rows: sum(row["price"] for row in rows), "MIN 1 @n": lambda rows: min(row["n"] for row in rows),
        "MAX 1 @price": lambda rows: max(row["price"] for row in rows), "AVG 1 @n": lambda rows: sum(row["n"] for row in rows) / len(rows),
        "COUNT_DISTINCT 1 @n": lambda rows: len({row["n"] for row in rows}),
    }
    reducer, count = chance.choice(list(reducers)), chance.choice([2, 50])
    rows = sorted(((bucket, reducers[reducer](rows)) for bucket, rows in groups.items()), key=lambda row: (-row[1], row[0]))[:count]

    def check(reply):
        assert [(int(row[b"bucket"]), row[b"x"].decode()) for row in map(pairs, reply[1:])] == [(bucket, "%.12g" % x) for bucket, x in rows], "the rows"
    return [query, "FILTER", "exists(@n) && exists(@price) && @price > %d" % least, "APPLY", "floor(@n / %d)" % size, "AS", "bucket",
            *("GROUPBY 1 @bucket REDUCE %s AS x SORTBY 4 @x DESC @bucket ASC LIMIT 0 %d" % (reducer, count)).split()], check


def create(index):
    paths = {name: [name] if index == "hash" else ["$.%s%s" % (name, "[*]" * (name == "tags")), "AS", name] for name in SCHEMA}
    return ["FT.CREATE", index, "ON", index, "PREFIX", 1, "d:", "SCHEMA", *[word for name in SCHEMA for word in paths[name] + SCHEMA[name].split()]]


def compare_query(chance, writes, clusters, counts):
    index = chance.choice(["hash", "json"])
    model = Model(chance, {key: fields for key, (kind, fields) in writes.databases[0].items() if kind == index and key.startswith("d:")}, writes, index == "json")
    command, draw = ("FT.SEARCH", draw_search) if chance.random() < 0.85 else ("FT.AGGREGATE", draw_aggregation)
    words, check = draw(model)
    words = [command, index, words[0], *["VERBATIM"] * model.is_verbatim, *words[1:], "DIALECT", 2 if model.needs_dialect_2 else chance.choice([1, 2])]
    if model.vectors:
        words += ["PARAMS", 2 * len(model.vectors), *[word for name, vector in model.vectors.items() for word in (name, blob(vector))]]
    one, sixteen = (when_ready(chance.choice(clients), *words) for clients in clusters)
    try:
        assert not is_error(one), one
        check(one)
        assert sixteen == one, "sixteen groups against one"
    except AssertionError as failure:
        shown = {key.decode(): model.documents.get(key.decode()) for key in one[1:5:3] if isinstance(key, bytes)}
        raise AssertionError("%r: %s\nits first rows: %s" % (words, failure, json.dumps(shown))) from None
    counts.update({"queries": 1, "queries that aggregate": command == "FT.AGGREGATE", "queries with rows": len(one) > 1})


def test_one_group_and_sixteen(site):
    chance, counts = random.Random(site.seed), collections.Counter()
    clusters, writes = [list(map(site.client, three_nodes(site, groups).ports)) for groups in (1, 16)], Writes(chance)

    def send(commands):
        for clients in clusters:
            errors = [reply for reply in chance.choice(clients).many(commands) if is_error(reply) and "stack limit" not in reply]
            assert errors == [], "%.2000r" % commands
        counts["other commands"] += len(commands)

    send([create("hash"), *writes.fill(), create("json")])
    for turn in range(site.size(100, 1000)):
        send([words for _ in range(chance.randint(1, 12)) for words in writes.draw()])
        if turn % 40 == 39:
            send(writes.swap())
        if turn % 5 == 4:
            send(writes.expire(20))
            time.sleep(0.03)
        for _ in range(10):
            compare_query(chance, writes, clusters, counts)
    assert counts["queries with rows"] > counts["queries"] / 2, counts
    print(summary(counts))
