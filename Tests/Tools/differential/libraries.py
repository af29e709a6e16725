"""Calls cjson, cmsgpack, struct and bit with random values and random bytes on two servers, and compares the results.
scripts/test differential --libraries

The order of a table's keys is not part of any library's behaviour. So results are printed with sorted keys, and a
value with several keys in one table is compared after it was encoded and decoded again.
"""

import json
import random
import struct

from Tests.System.harness.resp import Connection, encode
from .report import show

# Evaluates ARGV[1], and returns a text that tells all results and errors apart.
HARNESS = b"""
local function describe(value)
    if type(value) == 'number' then return value ~= value and 'nan' or string.format('%.17g', value) end
    if type(value) == 'string' then return string.format('%q', value) end
    if type(value) == 'function' then return 'function' end
    if type(value) ~= 'table' then return tostring(value) end
    local entries = {}
    for key, element in pairs(value) do entries[#entries + 1] = describe(key) .. '=' .. describe(element) end
    table.sort(entries)
    return '{' .. table.concat(entries, ',') .. '}'
end
local function all(...) return {select('#', ...), ...} end
return describe(all(pcall(assert(loadstring(ARGV[1], '=case')))))
"""

EDGES = [0, 1, 2, 15, 16, 31, 32, 33, 127, 128, 129, 255, 256, 32767, 32768, 32769, 65535, 65536, 2 ** 31 - 1, 2 ** 31,
         2 ** 31 + 1, 2 ** 32 - 1, 2 ** 32, 2 ** 51, 2 ** 53, 2 ** 63, 2 ** 64, 10 ** 13, 10 ** 14, 10 ** 15]
JSON_PIECES = [b"{", b"}", b"[", b"]", b":", b",", b'"', b"\\", b"\\u", b"d83d", b"\\ude00", b"00e9", b"true", b"false",
               b"null", b"-", b"+", b"0", b"1", b".", b"e", b"E", b"x", b"inf", b"Infinity", b"NaN", b" ", b"\n", b"\0"]


def literal(data):
    return "'" + "".join(chr(byte) if 32 <= byte < 127 and byte not in b"'\\" else "\\%03d" % byte for byte in data) + "'"


class Cases:
    """Random pieces of Lua source."""

    def __init__(self, rng):
        self.rng = rng

    def chance(self, probability):
        return self.rng.random() < probability

    def number(self):
        return self.rng.choice([
            lambda: "%d" % (self.rng.choice(EDGES) * self.rng.choice((1, -1))),
            lambda: "%d" % self.rng.randint(-300, 300),
            lambda: "%d" % self.rng.randint(-2 ** 40, 2 ** 40),
            lambda: repr(self.rng.randint(-2000, 2000) / 8),
            lambda: repr(self.rng.uniform(-1, 1) * 10.0 ** self.rng.randint(-40, 40)),
            lambda: self.rng.choice(["1/0", "-1/0", "0/0", "tonumber('-0')", "1e308", "5e-324"] + ["7"] * 6),
        ])()

    def bytes(self):
        length = self.rng.choice([0, 1, 2, 3, 5, 8, 13, 31, 32, 33]) if self.chance(0.99) else self.rng.choice([255, 256, 300])
        return self.rng.randbytes(length) if self.chance(0.5) else bytes(self.rng.choices(b'ab"\\/\n\x7f\xc3\xa9 1', k=length))

    def scalar(self):
        if self.chance(0.8):
            return self.number() if self.chance(0.5) else literal(self.bytes())
        return self.rng.choice(["true", "false", "nil", "cjson.null"] * 3 + ["type", "'12'", "{}"])

    def value(self, depth=3):
        """A value whose encoding does not depend on the order of keys."""
        if depth == 0 or self.chance(0.4):
            return self.scalar()
        if self.chance(0.3):
            key = self.rng.choice([literal(self.bytes()), "%d" % self.rng.randint(-2, 25), "1.5", "true", "2^40"])
            return "{[%s]=%s}" % (key, self.value(depth - 1))
        if self.chance(0.1):
            nesting = self.rng.randint(14, 18)
            return "{" * nesting + self.scalar() + "}" * nesting
        length = self.rng.choice([0, 1, 2, 3, 4] + [15, 16, 17] * (depth == 1))
        return "{%s}" % ",".join(self.value(depth - 1) for _ in range(length))

    def record(self, depth=2):
        """A table with several keys, and with values that every encoder takes."""
        def element():
            return self.record(depth - 1) if depth and self.chance(0.2) else self.rng.choice(
                [literal(self.bytes()), "%d" % self.rng.choice(EDGES), "-2.5", "true"])
        keys = {self.rng.choice([literal(b"k" + self.bytes()), "%d" % self.rng.randint(1, 14)])
                for _ in range(self.rng.choice([2, 3, 6, 20]))}
        return "{%s}" % ",".join("[%s]=%s" % (key, element()) for key in sorted(keys))

    def document(self, depth=3):
        if depth == 0 or self.chance(0.4):
            return self.rng.choice([None, True, False, self.rng.choice(EDGES), self.rng.uniform(-1e9, 1e9),
                                    self.bytes().decode("latin-1"), "\U0001F9F6 \u20ac"])
        values = [self.document(depth - 1) for _ in range(self.rng.randint(0, 3))]
        return values if self.chance(0.5) else {self.bytes().decode("latin-1"): value for value in values}

    def damaged(self, data, pieces):
        data = bytearray(data)
        for _ in range(self.rng.choice([0, 1, 1, 2, 4])):
            at = self.rng.randint(0, len(data))
            data[at:at + self.rng.choice([0, 1, 1, 1000])] = self.rng.choice(pieces) if self.chance(0.7) else b""
        return bytes(data)

    def arguments(self, make, counts=(0, 1, 1, 2, 2, 3)):
        return ",".join(make() if self.chance(0.95) else self.scalar() for _ in range(self.rng.choice(counts)))

    def cjson(self):
        def setting():
            return self.rng.choice(["true", "false", "nil", "'on'", "'off'", "'null'", "0", "1", "2", "3", "7", "14", "15"])
        # Redis keeps the settings of `cjson` itself from one script to the next.
        lines = ["local j = cjson.new() local set = {}"]
        for _ in range(self.rng.choice([0, 0, 0, 1, 2])):
            name = self.rng.choice(["encode_sparse_array", "encode_max_depth", "decode_max_depth", "encode_keep_buffer",
                                    "encode_number_precision", "encode_invalid_numbers", "decode_invalid_numbers"])
            lines.append("set[#set + 1] = {pcall(j.%s, %s)}" % (name, self.arguments(setting, (1, 1, 1, 2, 3, 4))))
        text = json.dumps(self.document(), ensure_ascii=self.chance(0.5), indent=self.rng.choice([None, 1])).encode()
        call = self.rng.choice([
            lambda: "j.encode(%s)" % self.arguments(self.value, (0, 2) + (1,) * 30),
            lambda: "cjson.decode(cjson.encode(%s))" % self.record(),
            lambda: "j.decode(%s)" % literal(self.damaged(text, JSON_PIECES)),
            lambda: "j.decode(%s)" % literal(b"".join(self.rng.choices(JSON_PIECES, k=self.rng.randint(1, 6)))),
            lambda: "j.decode(%s)" % self.arguments(self.scalar, (0, 2) + (1,) * 30),
        ])()
        return " ".join(lines) + " return set, " + call

    def message(self, depth=2):
        """MessagePack that uses the longer forms, too."""
        tag, count = self.rng.randrange(256), self.rng.randint(0, 3)
        if depth and self.chance(0.4):
            head = self.rng.choice([struct.pack("B", 0x90 + count), struct.pack(">BH", 0xdc, count),
                                    struct.pack(">BI", 0xdd, count), struct.pack("B", 0x80 + count),
                                    struct.pack(">BH", 0xde, count), struct.pack(">BI", 0xdf, count)])
            is_map = head[0] < 0x90 or head[0] >= 0xde
            return head + b"".join(self.message(depth - 1) for _ in range(count * (1 + is_map)))
        if self.chance(0.3):
            layout, tag = self.rng.choice([(">BB", 0xd9), (">BH", 0xda), (">BI", 0xdb)])
            return struct.pack(layout, tag, count) + self.rng.randbytes(count)
        if self.chance(0.6):
            tag, size = self.rng.choice(list(zip(range(0xca, 0xd4), (4, 8, 1, 2, 4, 8, 1, 2, 4, 8))))
            return bytes([tag]) + self.rng.randbytes(size)
        return bytes([tag])

    def cmsgpack(self):
        data = b"".join(self.message() for _ in range(self.rng.randint(0, 3))) if self.chance(0.8) else self.bytes()
        data = literal(self.damaged(data, [self.rng.randbytes(1)]) if self.chance(0.3) else data)

        def small():
            return "%d" % self.rng.randint(-1, 6)
        return "return " + self.rng.choice([
            lambda: "cmsgpack.pack(%s)" % self.arguments(self.value_without_holes),
            lambda: "cmsgpack.unpack(cmsgpack.pack(%s))" % self.arguments(self.record),
            lambda: "cmsgpack.unpack(%s)" % data,
            lambda: "cmsgpack.unpack_one(%s, %s)" % (data, self.rng.choice(["nil", small()])),
            lambda: "cmsgpack.unpack_limit(%s, %s)" % (data, self.arguments(small, (1, 2))),
        ])()

    def value_without_holes(self):
        """MessagePack writes an array with holes as a map, in the order of its keys."""
        return self.value().replace("nil", "false")

    def struct(self):
        is_faulty = self.chance(0.1)
        options = self.rng.choices(
            list("<>!xbBhHlLTiIfds c") + ["!2", "!4", "!16", "c0", "c3", "i1", "i2", "I3", "i3", "i6", "I7", "i8", "I16"] +
            (["!3", "!0", "i33", "q", "=", "c99999999999", "I0"] if is_faulty else []), k=self.rng.randint(0, 5))
        layout = literal("".join(options).encode())
        values = [literal(self.bytes()) if option[0] in "cs" else self.number() if self.chance(0.98) else self.scalar()
                  for option in options if option[0] not in "<>!x "]
        packed = "struct.pack(%s)" % ",".join([layout] + values[:len(values) - self.chance(0.05)])
        return "return " + self.rng.choice([
            lambda: packed,
            lambda: "struct.unpack(%s, %s)" % (layout, packed),
            lambda: "struct.unpack(%s, %s, %d)" % (layout, literal(self.bytes()), 1 if is_faulty else self.rng.randint(-1, 5)),
            lambda: "struct.size(%s)" % layout,
        ])()

    def bit(self):
        name = self.rng.choice("tobit tohex bnot band bor bxor lshift rshift arshift rol ror bswap".split())
        arguments = self.arguments(self.number)
        # This width crashes versions of Redis that have CVE-2024-31449.
        return "return bit.%s(%s)" % (name, arguments.replace("2147483648", "9") if name == "tohex" else arguments)


def compare(title, reference, node, count, seed):
    """Plays `count` cases for each library. Returns the number of differences, after printing the first ones."""
    connections = [Connection(*reference), Connection(*node)]
    digest = [connection.call([b"SCRIPT", b"LOAD", HARNESS]) for connection in connections][0][1:]
    cases, different = Cases(random.Random(seed)), 0
    for make in (cases.cjson, cases.cmsgpack, cases.struct, cases.bit):
        found = succeeded = 0
        for first in range(0, count, 200):
            batch = [make().encode() for _ in range(min(200, count - first))]
            for connection in connections:
                connection.send(b"".join(encode([b"EVALSHA", digest, b"0", case]) for case in batch))
            for case in batch:
                expected, got = [connection.reply() for connection in connections]
                assert expected[:1] == b"$", (case, expected)
                succeeded += b"2=true" in expected
                found += expected != got
                if expected != got and found <= 8:
                    print("%s: %s\n  redis: %s\n  skein: %s" % (title, case.decode(), show(expected), show(got)))
        print("%s: %d calls of %s, %d without an error, %d differences" % (title, count, make.__name__, succeeded, found),
              flush=True)
        different += found
    for connection in connections:
        connection.close()
    return different
