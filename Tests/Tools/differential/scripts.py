"""The scripts of scripts.txt, played on two servers one after another. scripts/test differential --scripts"""

import os
import re
import sys

from Tests.System.harness.resp import Connection
from .compare import without_advice
from .report import show

TABLE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "scripts.txt")


def requests():
    """The commands of the table; scripts.txt explains its lines."""
    with open(TABLE, "rb") as file:
        parts = re.split(rb"^===(.*)\n", file.read(), flags=re.M)
    for line, script in zip(parts[1::2], parts[2::2]):
        words = line.split()
        command = words.pop(0) if words[:1] == [b"EVAL_RO"] else b"EVAL"
        keys = words[:words.index(b":")] if b":" in words else words
        yield [command, script.rstrip(b"\n"), b"%d" % len(keys)] + keys + words[len(keys) + 1:]


def messages(listener, publisher):
    """What a subscriber has got from scripts, up to a last message."""
    publisher.call([b"PUBLISH", b"news", b"end"])
    heard = []
    while not heard or heard[-1][1][-1] != b"$end":
        heard.append(listener.reply())
    return heard


def compare(title, reference, node, resp):
    """Returns the number of scripts whose replies differ, after printing them."""
    sys.setrecursionlimit(20000)  # some replies have a thousand levels
    connections = [Connection(*reference), Connection(*node)]
    for connection in connections:
        connection.call([b"HELLO", b"%d" % resp])
        connection.call([b"FLUSHALL"])
    listeners = [Connection(*reference), Connection(*node)]
    for listener in listeners:
        listener.call([b"SUBSCRIBE", b"news"])
        listener.call([b"PSUBSCRIBE", b"n*"])
    different = count = 0
    for request in requests():
        count += 1
        expected, got = [connection.call(request) for connection in connections]
        if without_advice(expected) != without_advice(got):
            different += 1
            print("%s: %s\n  redis: %s\n  skein: %s" %
                  (title, request[1].decode("utf-8", "replace"), show(expected), show(got)))
    heard = [messages(listener, connection) for listener, connection in zip(listeners, connections)]
    if heard[0] != heard[1]:
        different += 1
        print("%s: messages\n  redis: %s\n  skein: %s" % (title, heard[0], heard[1]))
    for connection in connections + listeners:
        connection.close()
    print("%s: %d scripts, %d differences" % (title, count, different), flush=True)
    return different
