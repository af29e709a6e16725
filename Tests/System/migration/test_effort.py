"""Commands whose time must follow the size of their input. Each is timed against a comparable one on the same node, so the
speed of the machine does not matter."""

import json
import random
import time

from ..harness import SLOWDOWN
from ..harness.marks import slow
from ..harness.resp import Error

# Slow builds take fewer.
ENTRIES, JOBS = int(200_000 / SLOWDOWN), int(50_000 / SLOWDOWN)


def seconds(client, *words, before=()):
    """The best of three runs, and the last reply."""
    times = []
    for _ in range(3):
        client.many(before)
        begun = time.monotonic()
        reply = client(*words)
        times.append(time.monotonic() - begun)
        assert not isinstance(reply, Error), (words[:3], reply)
    return min(times), reply


@slow
def test_pending_entries(site):
    client = site.client(site.skein(1, "appendfsync no", "allow-write-loss yes").base)
    client("XGROUP CREATE full g 0 MKSTREAM")
    for first in range(1, ENTRIES, 1000):
        client.many([["XADD", "full", number, "a", 1] for number in range(first, first + 1000)])
        client("EVAL", "redis.call('xreadgroup', 'group', 'g', 'c', 'streams', 'full', '>')", 1, "full")
    reading, _ = seconds(client, "EVAL_RO", "return #redis.call('xrange', 'full', '-', '+')", 1, "full")
    notes = []
    for line in ("XADD s ACKED MAXLEN ~ 1000 * a 1", "XTRIM s MINID %d ACKED" % ENTRIES, "XTRIM s MINID %d DELREF" % (ENTRIES // 25),
                 "XPENDING s g IDLE 1000000 - + 10"):
        notes.append((line, seconds(client, line, before=[["COPY", "full", "s", "REPLACE"]])[0]))
    report = "XRANGE: %.3f s, " % reading + ", ".join("%s: %.3f s" % note for note in notes)
    assert all(taken < reading / 3 * SLOWDOWN for _, taken in notes), report
    print(report)


SOURCES = {
    "LRANGE": "return #redis.call('lrange', KEYS[1], 0, -1)",
    "cjson": "return #cjson.decode(redis.call('get', KEYS[2]))",
    "cmsgpack": "return #cmsgpack.unpack(cmsgpack.pack(cjson.decode(redis.call('get', KEYS[2]))))",
    "table keys": """local seen, count = {}, 0
                     for _, job in ipairs(redis.call('lrange', KEYS[1], 0, -1)) do seen['job:' .. job] = true end
                     for _ in pairs(seen) do count = count + 1 end
                     return count""",
    "ARGV": "return #ARGV",
}


@slow
def test_similar_strings(site):
    """Jobs that differ only in an id, against jobs that differ everywhere."""
    client, chance = site.client(site.skein(1, "appendfsync no", "allow-write-loss yes").base), random.Random(1)
    times = {}
    for kind, jobs in (("random", [chance.randbytes(230).hex() for _ in range(JOBS)]),
                       ("similar", ["%s%06d%s" % ("x" * 227, number, "y" * 227) for number in range(JOBS)])):
        client.many([["DEL", "list"], ["RPUSH", "list", *jobs], ["SET", "json", json.dumps(jobs)]])
        for name, script in SOURCES.items():
            times[kind, name], count = seconds(client, "EVAL_RO", script, 2, "list", "json", *(jobs if name == "ARGV" else ()))
            assert count == JOBS, name
            assert times[kind, name] < 5 * times["random", name] + 0.1, times
    print(", ".join("%s %.3f s" % (name, times["similar", name]) for name in SOURCES))
