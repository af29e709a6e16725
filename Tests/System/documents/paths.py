"""Random JSON paths, each with its text and its meaning according to docs/using/json-paths.md. Nothing here parses a path."""

import collections
import json
import operator
import re

NAMES = ["a", "b", "c", "d", "x-y:z", "é", "e\u0301", "two words", "it's", 'q"\\', ""]
ORDERS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
# `place` has the names and indexes from the root down.
Match = collections.namedtuple("Match", "place value")
# `select` maps a match and the root to matches. `key` is set if the step is one name or one index.
Step = collections.namedtuple("Step", "text select key", defaults=[None])


def is_number(value):
    return type(value) in (int, float)


def keys(value):
    return value if type(value) is dict else range(len(value)) if type(value) is list else ()


def children(match, some=None):
    return [Match((*match.place, key), match.value[key]) for key in (keys(match.value) if some is None else some)]


def preorder(match):
    yield match
    for child in children(match):
        yield from preorder(child)


def equal(left, right, strictly=False):
    if type(left) is not type(right):
        return not strictly and is_number(left) and is_number(right) and left == right
    return left == right and all(equal(left[key], right[key], strictly) for key in keys(left))


def compare(sign, lefts, rights):
    if len(lefts) != 1 or len(rights) != 1:
        return sign == "!="
    (left,), (right,) = lefts, rights
    if sign not in ORDERS:
        return equal(left, right) == (sign == "==")
    if left is None and right is None:
        return "=" in sign
    # Code points have the same order as their bytes in UTF-8.
    return (is_number(left) and is_number(right) or type(left) is type(right) in (str, bool)) and ORDERS[sign](left, right)


class Path:
    def __init__(self, steps=(), is_legacy=False):
        self.steps, self.is_legacy = steps, is_legacy

    def __str__(self):
        text = "".join(step.text for step in self.steps)
        return (text or ".") if self.is_legacy else "$" + text

    def matches(self, root):
        found = [Match((), root)]
        for step in self.steps:
            found = [each for match in found for each in step.select(match, root)]
        return found


def key_step(chance, key, may_use_dot=True):
    if type(key) is int:
        def select(match, _):
            count = len(match.value) if type(match.value) is list else 0
            index = max(0, key + count) if key < 0 else key
            return children(match, [index] if index < count else [])
        return Step("[%d]" % key, select, key)
    quote = chance.choice("'\"")
    text = "[%s%s%s]" % (quote, key.replace("\\", "\\\\").replace(quote, "\\" + quote), quote)
    if may_use_dot and re.fullmatch(r"[\w:-]+", key) and chance.random() < 0.7:
        text = "." + key
    return Step(text, lambda match, _: children(match, [key] if type(match.value) is dict and key in match.value else []), key)


def random_key(chance, value):
    """Usually one that the value has."""
    if keys(value) and chance.random() < 0.9:
        return chance.choice(list(value)) if type(value) is dict else chance.randrange(-len(value), len(value))
    return chance.choice([chance.choice(NAMES), "m%d" % chance.randrange(900), chance.randint(-5, 5)])


def operand(chance, forms):
    """Returns its text, and a function from the tested value and the root to its values."""
    form = chance.choice(forms)
    if form == "literal":
        literal = chance.choice([0, 1, 1.0, -2, 2.5, 2**53 + 1, "a", "é", "", True, False, None])
        return json.dumps(literal, ensure_ascii=False), lambda *_: [literal]
    path = Path([key_step(chance, chance.choice(["a", "b", 0])) for _ in range(chance.choice([form == "$", 1]))])
    return form + str(path)[1:], lambda value, root: [match.value for match in path.matches(root if form == "$" else value)]


def condition(chance):
    """Like `operand`, with a function that returns a truth value."""
    form = chance.choice(["&&", "||", "!", "exists", "==", "==", "!=", *ORDERS])
    if form in ("&&", "||"):
        (text, left), (other, right) = condition(chance), condition(chance)
        return "(%s %s %s)" % (text, form, other), lambda *at: (all if form == "&&" else any)([left(*at), right(*at)])
    if form == "!":
        text, inner = condition(chance)
        return "!(%s)" % text, lambda *at: not inner(*at)
    (text, left), (other, right) = operand(chance, ["@"]), operand(chance, ["literal", "literal", "@", "$"])
    return (text, left) if form == "exists" else ("%s %s %s" % (text, form, other), lambda *at: compare(form, left(*at), right(*at)))


def random_step(chance, value, forms=("key",) * 12 + ("all", "union", "slice", "filter", "descent")):
    match chance.choice(forms):
        case "key":
            return key_step(chance, random_key(chance, value))
        case "all":
            return Step(chance.choice([".*", "[*]"]), lambda match, _: children(match))
        case "union":
            parts = [key_step(chance, random_key(chance, value), may_use_dot=False) for _ in range(chance.randint(2, 4))]
            return Step("[%s]" % ",".join(part.text[1:-1] for part in parts), lambda *at: [each for part in parts for each in part.select(*at)])
        case "slice":
            reach = len(keys(value)) + 2
            bounds = [chance.choice([None, chance.randint(low, reach)]) for low in (-reach, -reach, 1)]
            return Step("[%s]" % ":".join("" if bound is None else str(bound) for bound in bounds),
                        lambda match, _: children(match, keys(match.value)[slice(*bounds)] if type(match.value) is list else []))
        case "filter":
            text, holds = condition(chance)
            return Step("[?(%s)]" % text, lambda match, root: [
                each for each in (children(match) if type(match.value) in (list, dict) else [match]) if holds(each.value, root)])
        case "descent":
            inner = random_step(chance, value, ["key", "key", "key", "all", "slice"])
            return Step(".." + inner.text.removeprefix("."), lambda match, root: [each for below in preorder(match) for each in inner.select(below, root)])


def random_path(chance, root, types):
    """Follows the document, so that most paths match a value of one of the types."""
    for _ in range(6):
        steps, value, found = [], root, True
        while found and chance.random() < (0.03 if not keys(value) else 0.65 if type(value) in types and steps else 0.97):
            steps.append(random_step(chance, value))
            if found := steps[-1].select(Match((), value), root):
                value = chance.choice(found).value
        if type(value) in types and found or chance.random() < 0.15:
            break
    return Path(steps, is_legacy=chance.random() < 0.2)
