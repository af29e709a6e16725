"""The JSON commands in RESP2, on plain Python values. Written from docs/using/json.md, not from the server's code."""

import copy
import json
import math
import operator

from ..harness.resp import Error
from ..migration.module_formats import text
from .paths import Path, equal, is_number

TYPE_NAMES = {type(None): b"null", bool: b"boolean", int: b"integer", float: b"number", str: b"string", list: b"array", dict: b"object"}
ANY, NUMBERS, INT64 = tuple(TYPE_NAMES), (int, float), range(-2**63, 2**63)


class Refusal(Exception):
    """Equals an error reply that contains one of its texts, if it has any."""

    def __eq__(self, reply):
        return isinstance(reply, Error) and reply.startswith(("ERR", "WRONGTYPE")) and any(part in reply for part in self.args or [""])


class Text:
    """Equals JSON text of the same value, with the same order of members and kinds of numbers. Exponents may be spelled differently."""

    def __init__(self, value):
        self.text = text(value)

    def __eq__(self, reply):
        return isinstance(reply, bytes) and (reply == self.text or text(json.loads(reply)) == self.text)

    def __repr__(self):
        return repr(self.text)


def merged(target, patch):
    """RFC 7396."""
    if type(patch) is not dict:
        return copy.deepcopy(patch)
    result = dict(target) if type(target) is dict else {}
    for name, value in patch.items():
        if value is None:
            result.pop(name, None)
        else:
            result[name] = merged(result.get(name), value)
    return result


def require_static(path):
    if any(step.key is None for step in path.steps):
        raise Refusal("static path")


def outermost(matches):
    places = {match.place for match in matches}
    return list({match.place: match for match in matches if not any(match.place[:end] in places for end in range(len(match.place)))}.values())


class Document:
    """Each command is a method of its name, which returns the reply or raises a `Refusal`."""

    def __init__(self, root):
        self.holder = [root]  # empty once the key is deleted

    @property
    def root(self):
        return self.holder[0]

    def slots(self, matches):
        """The container and key of each distinct match: inner ones first, and of siblings the last."""
        for place in sorted({(0, *match.place) for match in matches}, reverse=True):
            container = self.holder
            for key in place[:-1]:
                container = container[key]
            yield container, place[-1]

    def update(self, matches, change):
        for container, key in self.slots(matches):
            container[key] = change(container[key])

    def read(self, path, types, result):
        values = [match.value for match in path.matches(self.root)]
        if not path.is_legacy:
            return [result(value) if type(value) in types else None for value in values]
        if not values or type(values[0]) not in types:
            raise Refusal
        return result(values[0])

    def read_or_null(self, path, types, result):
        return None if path.is_legacy and not path.matches(self.root) else self.read(path, types, result)

    def write(self, path, types, change, result=lambda old, new: len(new)):
        matches = path.matches(self.root)
        fitting = [match for match in matches if type(match.value) in types]
        if path.is_legacy and not fitting:
            raise Refusal
        reasons = []  # if several matches fail, the error may be that of any
        for match in fitting:
            try:
                change(match.value)
            except Refusal as refusal:
                reasons += refusal.args
        if reasons:
            raise Refusal(*reasons)
        replies = [result(value, change(value)) if type(value) in types else None for _, value in (fitting if path.is_legacy else matches)]
        self.update(fitting, change)
        return replies[-1] if path.is_legacy else replies

    def add_member(self, path, value):
        require_static(path)
        name = path.steps[-1].key
        if type(name) is int:
            raise Refusal("index out of range")
        parents = [match for match in Path(path.steps[:-1]).matches(self.root) if type(match.value) is dict]
        self.update(parents, lambda old: {**old, name: copy.deepcopy(value)})
        return "OK" if parents else None

    def calculate(self, path, operation, number):
        def change(old):
            if all(type(each) is int and each in INT64 for each in (old, number)):
                if (new := operation(old, number)) not in INT64:
                    raise Refusal("overflow")
            elif not math.isfinite(new := operation(float(old), float(number))):
                raise Refusal("not a number")
            return new
        return Text(self.write(path, NUMBERS, change, lambda old, new: new))

    def set(self, path, value, condition=None):
        if not (matches := path.matches(self.root)):
            return None if condition == b"XX" else self.add_member(path, value)
        if condition == b"NX":
            require_static(path)
            return None
        self.update(outermost(matches), lambda _: copy.deepcopy(value))
        return "OK"

    def merge(self, path, patch):
        if not (matches := path.matches(self.root)):
            return self.add_member(path, patch)
        self.update(matches, lambda old: merged(old, patch))
        return "OK"

    def forget(self, path):
        matches = outermost(path.matches(self.root))
        for container, key in self.slots(matches):
            del container[key]
        return len(matches)

    def clear(self, path):
        matches = [match for match in outermost(path.matches(self.root)) if type(match.value) in (list, dict, *NUMBERS) and match.value]
        self.update(matches, lambda old: 0 if is_number(old) else type(old)())
        return len(matches)

    def toggle(self, path):
        return self.write(path, [bool], operator.not_, lambda old, new: text(new) if path.is_legacy else int(new))

    def numincrby(self, path, number):
        return self.calculate(path, operator.add, number)

    def nummultby(self, path, number):
        return self.calculate(path, operator.mul, number)

    def strappend(self, path, string):
        return self.write(path, [str], lambda old: old + string, lambda old, new: len(new.encode()))

    def arrappend(self, path, *values):
        return self.write(path, [list], lambda old: old + copy.deepcopy(list(values)))

    def arrinsert(self, path, index, *values):
        def change(old):
            if abs(index) > len(old):
                raise Refusal("out of bounds")
            return old[:index] + copy.deepcopy(list(values)) + old[index:]
        return self.write(path, [list], change)

    def arrpop(self, path, index=-1):
        def at(old):
            return max(0, len(old) + index) if index < 0 else min(index, len(old) - 1)
        return self.write(path, [list], lambda old: old[:at(old)] + old[at(old) + 1:], lambda old, new: Text(old[at(old)]) if old else None)

    def arrtrim(self, path, start, stop):
        return self.write(path, [list], lambda old: old[start:(max(0, len(old) + stop) if stop < 0 else stop) + 1])

    def arrindex(self, path, value, start=0, stop=0):
        def find(array):
            indexes = range(len(array))[min(start, len(array) - 1):stop or None]
            return next((index for index in indexes if equal(array[index], value, strictly=True)), -1)
        return self.read(path, [list], find)

    def get(self, path):
        return Text(self.read(path, ANY, lambda value: value))

    def type(self, path):
        return self.read_or_null(path, ANY, lambda value: TYPE_NAMES[type(value)])

    def strlen(self, path):
        return self.read(path, [str], lambda value: len(value.encode()))

    def arrlen(self, path):
        return self.read(path, [list], len)

    def objlen(self, path):
        return self.read_or_null(path, [dict], len)

    def objkeys(self, path):
        return self.read_or_null(path, [dict], lambda value: [name.encode() for name in value])
