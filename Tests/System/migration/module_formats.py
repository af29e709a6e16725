"""Writes RDB files with the values of RedisJSON and RedisBloom, independently of Skein's code."""

import array
import json
import math
import string
import struct

FACTOR, WORD = 0xc6a4a7935bd1e995, 1 << 64
SMALL = {"z": [None, True, -2**63, 2**64 - 1, 0.1, 1.0, {}], "é\n": "\0\"😀", "": [array.array(code, [1, 100]) for code in "BHIQbhiqfd"]}


def length(number):
    if number < 1 << 14:
        return bytes([number]) if number < 64 else struct.pack(">H", number | 0x4000)
    return struct.pack(">BI", 0x80, number) if number < 1 << 32 else struct.pack(">BQ", 0x81, number)


def module_value(name, version, *fields):
    identifier = 0
    for letter in name:
        identifier = identifier * 64 + (string.ascii_uppercase + string.ascii_lowercase + string.digits + "-_").index(letter)
    encoders = {int: lambda n: b"\2" + length(n), float: lambda n: struct.pack("<Bd", 4, n), bytes: lambda s: b"\5" + length(len(s)) + s}
    return length(identifier << 10 | version) + b"".join(encoders[type(field)](field) for field in fields) + b"\0"


def write_file(path, values, indexes=None):
    """Without a checksum, as with `rdbchecksum no`. `indexes` are the names of search indexes, if the server has that module."""
    search = b"" if indexes is None else b"\xf7" + module_value("ft_index0", 24, 1, len(indexes), *indexes)
    keys = b"".join(b"\7" + length(len(name)) + name.encode() + value for name, value in values.items())
    with open(path, "wb") as file:
        file.write(b"REDIS0010" + search + b"\xfe\0" + keys + b"\xff" + bytes(8))
    return path


def text(value):
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False, default=list).encode()


def cbor(value):
    """An `array.array` becomes a typed array."""
    def head(major, number):
        if number < 24:
            return bytes([major << 5 | number])
        width = next(width for width in range(4) if number < 1 << (8 << width))
        return bytes([major << 5 | 24 + width]) + number.to_bytes(1 << width, "big")
    match value:
        case None | bool():
            return head(7, 20 + [False, True, None].index(value))
        case int():
            return head(0, value) if value >= 0 else head(1, ~value)
        case float():
            return struct.pack(">Bd", 0xfb, value)
        case str():
            return head(3, len(value.encode())) + value.encode()
        case list():
            return head(4, len(value)) + b"".join(map(cbor, value))
        case dict():
            return head(5, len(value)) + b"".join(cbor(name) + cbor(member) for name, member in value.items())
        case array.array():
            tag = {"B": 64, "H": 69, "I": 70, "Q": 71, "b": 72, "h": 77, "i": 78, "q": 79, "f": 85, "d": 86}[value.typecode]
            return head(6, tag) + head(2, len(value.tobytes())) + value.tobytes()


def document(value, version=3):
    return module_value("ReJSON-RL", version, text(value) if version == 3 else cbor(value))


def large_document():
    """An array, an object and a string that each go in pieces, under names that a path must escape."""
    return {"it's\\\"\n": [1, {"m%d" % n: None if n % 2 else "v" * 300 for n in range(2500)}, 2], "": "€" * 1_300_000, "list": [SMALL] * 3000}


def murmur(data, seed):
    state, whole = seed ^ len(data) * FACTOR % WORD, len(data) // 8 * 8
    for word, in struct.iter_unpack("<Q", data[:whole]):
        word = word * FACTOR % WORD
        state = (state ^ (word ^ word >> 47) * FACTOR) * FACTOR % WORD
    if data[whole:]:
        state = (state ^ int.from_bytes(data[whole:], "little")) * FACTOR % WORD
    state = (state ^ state >> 47) * FACTOR % WORD
    return state ^ state >> 47


class Layer:
    def __init__(self, capacity, rate):
        self.capacity, self.rate, self.count = capacity, rate, 0
        self.bits_per_item = -math.log(rate) / 0.480453013918201
        self.hashes = math.ceil(0.693147180559945 * self.bits_per_item)
        self.bitmap = bytearray(math.ceil(int(capacity * self.bits_per_item) / 64) * 8)

    def places(self, first, step):
        return (divmod((first + index * step) % WORD % (8 * len(self.bitmap)), 8) for index in range(self.hashes))

    def description(self):
        return b"bytes:%d bits:%d hashes:%d hashwidth:64 capacity:%d size:%d ratio:%g" % (
            len(self.bitmap), 8 * len(self.bitmap), self.hashes, self.capacity, self.count, self.rate)


def bloom_filter(items, capacity):
    """With an error rate of 1 % and an expansion of 2."""
    layers, rest, rate = [], items, 0.005
    while rest:
        layer = Layer(capacity, rate)
        for item in rest[:capacity]:
            first = murmur(item, FACTOR)
            for byte, bit in layer.places(first, murmur(item, first)):
                layer.bitmap[byte] |= 1 << bit
        layers.append([capacity, rate, layer.hashes, layer.bits_per_item, 8 * len(layer.bitmap), 0, bytes(layer.bitmap), min(capacity, len(rest))])
        rest, capacity, rate = rest[capacity:], 2 * capacity, rate / 2
    unrounded_with_64_bit_hashes = 5
    return module_value("MBbloom--", 4, len(items), len(layers), unrounded_with_64_bit_hashes, 2, *sum(layers, []))
