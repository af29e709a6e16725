"""Random JSON.* and BF.* commands on a few keys."""

import json

from .cases import Case

NAMES = ["a", "b", "c", "d-e"]
ITEMS = ["item%d" % number for number in range(60)] + ["", "\0"]


def value(chance, depth):
    """RedisJSON parses some doubles with many digits to a neighboring value, so these are short."""
    if depth == 0 or chance.random() < 0.3:
        return chance.choice([0, 1, -2, 7, 2**53 + 1, 1.0, 2.5, -0.125, 1e21, "", "a", "text", "é\n\"", True, False, None])
    if chance.random() < 0.5:
        return [value(chance, depth - 1) for _ in range(chance.randint(0, 4))]
    return {name: value(chance, depth - 1) for name in chance.sample(NAMES, chance.randint(0, 4))}


def condition(chance):
    return "[?(@%s %s %s)]" % (chance.choice(["", ".a"]), chance.choice(["==", "!=", "<", ">="]), chance.choice([1, 2.5, '"a"', "true", "null"]))


def path(chance, is_definite=False, has_filters=True):
    name = lambda: chance.choice(NAMES)
    steps = [lambda: "." + name()] * 5 + [lambda: "['%s']" % name(), lambda: "[%d]" % chance.randint(-2, 3), lambda: "[0]"]
    is_legacy = chance.random() < 0.25
    if not is_definite and not is_legacy:
        steps += [lambda: ".*", lambda: "[*]", lambda: ".." + name(), lambda: "[%s:%s]" % (chance.choice(["", 1, -2]), chance.choice(["", 2, -1])),
                  lambda: "[0,2]", lambda: "['a','c']", *[lambda: condition(chance)] * has_filters]
    text = "".join(chance.choice(steps)() for _ in range(chance.choice([0, 1, 1, 1, 2, 2, 3])))
    return (text or ".") if is_legacy else "$" + text


def json_command(chance, key, target):
    """If it writes, it does so at `target`."""
    text, index, at = lambda depth=1: json.dumps(value(chance, depth)), lambda: chance.randint(-4, 4), path(chance)
    # After an error at one match, RedisJSON has still changed the others.
    is_multiple = any(sign in target for sign in "*:,?")
    return chance.choice([
        ["JSON.SET", key, "$", json.dumps({name: value(chance, 3) for name in NAMES[:3]})], ["JSON.SET", key, target, text(2), *chance.choice([[], [], ["NX"], ["XX"]])],
        ["JSON.GET", key, at], ["JSON.GET", key, at], ["JSON.GET", key, "INDENT", "\t", "NEWLINE", "\n", "SPACE", " ", at], ["JSON.MGET", key, "json:1", "absent", at],
        ["JSON.MSET", key, "$", text(3), "json:1", "$", text(3)], ["JSON.MERGE", key, path(chance, is_definite=True), text(2)],
        ["JSON.DEL", key, target], ["JSON.CLEAR", key, target], ["JSON.TOGGLE", key, target], ["JSON.STRAPPEND", key, target, '"x"'],
        [chance.choice(["JSON.NUMINCRBY", "JSON.NUMMULTBY"]), key, target, chance.choice([1, -3, 0.5, 2])], ["JSON.ARRAPPEND", key, target, text(), text()],
        ["JSON.ARRINSERT", key, target, 0 if is_multiple else chance.choice([0, 1, -1]), text()], ["JSON.ARRPOP", key, target, *[index()] * chance.randint(0, 1)],
        ["JSON.ARRTRIM", key, target, index(), index()], ["JSON.ARRINDEX", key, at, text(0), *[index() for _ in range(chance.randint(0, 2))]],
        [chance.choice(["JSON.TYPE", "JSON.STRLEN", "JSON.ARRLEN", "JSON.OBJLEN", "JSON.OBJKEYS", "JSON.RESP"]), key, at],
        [chance.choice(["JSON.TYPE", "JSON.STRLEN", "JSON.ARRLEN", "JSON.OBJLEN", "JSON.OBJKEYS", "JSON.RESP", "JSON.GET"]), key],
    ])


def bloom_command(chance):
    key, items = "bloom:%d" % chance.randrange(3), chance.choices(ITEMS, k=chance.randint(1, 9))
    rate, capacity = chance.choice([0.1, 0.01, 0.0001, 0.2]), chance.choice([1, 2, 5, 20, 1000])
    scaling = chance.choice([[], [], ["NONSCALING"], ["EXPANSION", chance.choice([1, 3])]])
    return chance.choice([
        ["BF.RESERVE", key, rate, capacity, *scaling], ["BF.ADD", key, items[0]], ["BF.MADD", key, *items], ["BF.EXISTS", key, items[0]],
        ["BF.INSERT", key, *chance.choice([["CAPACITY", capacity, "ERROR", rate, *scaling], ["NOCREATE"], []]), "ITEMS", *items],
        ["BF.MEXISTS", key, *ITEMS], ["BF.CARD", key], ["BF.INFO", key, chance.choice(["CAPACITY", "FILTERS", "ITEMS", "EXPANSION"])],
        ["BF.SCANDUMP", key, chance.choice([0, 1])], ["DEL", key],
    ])


def episode(chance, count):
    yield Case(["FLUSHALL"])
    for _ in range(count):
        # Writes through `..` visit nested matches in another order. RedisJSON's writes miss the members of an object that a filter selects.
        key, target = "json:%d" % chance.randrange(3), path(chance, has_filters=False).replace("..", ".")
        if chance.random() < 0.1:
            yield Case(["JSON.SET", key, "$", json.dumps([value(chance, 2) for _ in range(4)])], "value")
            target = "$" + condition(chance)
        words = json_command(chance, key, target) if chance.random() < 0.75 else bloom_command(chance)
        yield Case(words, "value")
        if words[0].startswith("JSON.") and words[0] not in ("JSON.GET", "JSON.MGET"):
            yield Case(["JSON.GET", words[1]], "document")
