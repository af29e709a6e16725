"""A command, how to obtain its whole result, and which differences between two results count."""

import collections
import functools
import json
import math

from Tests.System.harness import wait
from Tests.System.harness.resp import encoded

# `comparison` is one of
#   "reply"      every byte
#   "set"        an array in any order
#   "value"      any error equals any other, and the members of JSON objects may have another order
#   "document"   the same, for the command that reads a document after another has changed it
#   "exact", "any", "sort keys", "count"   the rows of a query: in order, in any order, in the order of their sort keys, or only their number
Case = collections.namedtuple("Case", "words comparison", defaults=["reply"])
QUERIES = ("FT.SEARCH", "FT.AGGREGATE")


def simplified(reply):
    """In a form that JSON can hold. Bytes become the characters of Latin-1, behind the character of their type."""
    return [reply[0], *map(simplified, reply[1])] if isinstance(reply, tuple) else None if type(reply) is not bytes else reply.decode("latin-1")


def is_refusal(result):
    return isinstance(result, str) and result.startswith("-")


def bare(value):
    """Without the types."""
    return [bare(each) for each in value[1:]] if isinstance(value, list) else value and value[1:]


def pairs(flat):
    return list(zip(flat[::2], flat[1::2]))


def rows_of(words, reply):
    """Returns the total, and each row as a list of its key, its sort key and its fields. Raises ValueError for a warning."""
    if reply[0] == "%":
        parts = dict(pairs(bare(reply)))
        if parts["warning"]:
            raise ValueError(parts["warning"])
        rows = [dict(pairs(row)) for row in parts["results"]]
        return parts["total_results"], [[row.get("id"), row.get("sortkey"), row.get("extra_attributes")] for row in rows]
    total, *rest = bare(reply)
    if words[0] == "FT.AGGREGATE":
        if any(map(is_refusal, reply)):
            raise ValueError(reply)
        return total, [[None, None, row] for row in rest]
    has_keys, has_content = "WITHSORTKEYS" in words, "NOCONTENT" not in words
    width = 1 + has_keys + has_content
    return total, [[rest[at], rest[at + 1] if has_keys else None, rest[at + width - 1] if has_content else None] for at in range(0, len(rest), width)]


def execute(connection, words):
    """Returns the reply, or for a query its total and all its rows, read to the end of its cursor."""
    def call(words):
        connection.send(encoded(*words))
        return connection.reply()

    reply = simplified(call(words))
    if words[0] == "FT.CREATE" and reply == "+OK":
        wait(lambda: float(dict(pairs(bare(simplified(call(["FT.INFO", words[1]])))))["indexing"]) == 0, "the index is built")
    if words[0] not in QUERIES or is_refusal(reply):
        return reply
    try:
        if "WITHCURSOR" not in words:
            total, rows = rows_of(words, reply)
            # The total of an aggregation means nothing in Redis.
            return {"total": total if words[0] == "FT.SEARCH" else None, "rows": rows}
        rows = rows_of(words, reply[1])[1]
        while reply[2] != ":0":
            if is_refusal(reply := simplified(call(["FT.CURSOR", "READ", words[1], reply[2][1:]]))):
                return reply
            rows += rows_of(words, reply[1])[1]
        return {"total": None, "rows": rows}
    except ValueError as warning:
        return "-%s" % warning


def as_number(text):
    try:
        return float(text.lstrip("#$,"))
    except (AttributeError, ValueError):
        return None


def are_same_in_any_order(ones, others, is_same):
    others = list(others)
    for one in ones:
        if (at := next((at for at, other in enumerate(others) if is_same(one, other)), None)) is None:
            return False
        del others[at]
    return not others


def is_same_value(one, other, name=""):
    """Numbers may be formatted differently, and distances are computed in single precision."""
    if isinstance(one, list) and isinstance(other, list):
        return are_same_in_any_order(one, other, is_same_value) if name.startswith("unordered") else len(one) == len(other) and all(map(is_same_value, one, other))
    if one == other or (a := as_number(one)) is None or (b := as_number(other)) is None:
        return one == other
    return math.isnan(a) and math.isnan(b) or math.isclose(a, b, rel_tol=1e-10, abs_tol=2e-5 if name == "d" else 1e-6)


def is_same_row(case, one, other):
    # The fields of a whole hash have no order, and Redis puts distances, sort keys and highlighted fields first.
    is_ordered = "*" not in case.words[3:] and (case.words[0] == "FT.AGGREGATE" or "RETURN" in case.words and not {"HIGHLIGHT", "SORTBY", "d"} & set(case.words))
    own, others = (pairs(row[2] or []) if is_ordered else sorted(pairs(row[2] or []), key=lambda pair: pair[0]) for row in (one, other))
    return (one[0] == other[0] and is_same_value(one[1], other[1]) and len(own) == len(others)
            and all(a[0] == b[0] and is_same_value(a[1], b[1], a[0]) for a, b in zip(own, others)))


def excerpt(case, result, other):
    """The result, without the rows that the other one has, too."""
    if not isinstance(result, dict) or not isinstance(other, dict):
        return result
    rows = [row for row in result["rows"] if not any(is_same_row(case, row, each) for each in other["rows"])]
    return "%d rows of %s, with %r" % (len(result["rows"]), result["total"], rows) if rows or len(result["rows"]) != len(other["rows"]) else result


def are_same_rows(case, expected, got):
    is_same = functools.partial(is_same_row, case)
    if expected["total"] != got["total"] or len(expected := expected["rows"]) != len(got := got["rows"]):
        return False
    if case.comparison in ("exact", "count"):
        return case.comparison == "count" or all(map(is_same, expected, got))
    if case.comparison == "sort keys" and not all(is_same_value(one[1], other[1]) for one, other in zip(expected, got)):
        return False
    return are_same_in_any_order(expected, got, is_same)


def without_codes(result):
    return [without_codes(each) for each in result] if isinstance(result, list) else "-" if is_refusal(result) else result


def is_same_document(expected, got):
    try:
        return json.dumps(json.loads(expected[1:]), sort_keys=True) == json.dumps(json.loads(got[1:]), sort_keys=True)
    except (TypeError, ValueError):
        return expected == got


def verdict(case, expected, got):
    """One of "equal", "different", "refused by the reference" and "unsupported"."""
    if case.comparison == "reply":
        # Skein keeps the code of an error that would otherwise begin with a client's name.
        is_equal = expected == got or is_refusal(expected) and expected.endswith(": no such index") and got == "-ERR " + expected[1:]
    elif case.comparison == "set":
        is_equal = sorted(expected) == sorted(got)
    elif case.comparison == "value":
        is_equal = without_codes(expected) == without_codes(got)
    elif case.comparison == "document":
        is_equal = is_same_document(expected, got)
    elif is_refusal(expected):
        return "refused by the reference"
    elif is_refusal(got):
        return "unsupported" if "is not supported" in got else "different"
    else:
        is_equal = are_same_rows(case, expected, got)
    return "equal" if is_equal else "different"
