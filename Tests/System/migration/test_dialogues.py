"""Compares client-side caching and CLIENT PAUSE with Redis 8.8: every reply and push of every connection, in order.

A dialogue is a list of steps. Each step names a connection and sends it a pipeline, whose commands are separated by semicolons.
Connections a, b and c speak RESP3, and r and s speak RESP2. `$a` stands for the id of connection a. A step `sleep` waits for a timeout of `WAIT` seconds."""

import operator
import select
import shlex
import time

from ..harness import SLOWDOWN, ConnectionLost, marks
from ..harness.resp import Connection, call, encoded, is_error, plain

INCR = "\"return redis.call('incr', KEYS[1])\""
READ = "\"return redis.call('get', KEYS[1])\""
WAIT = 2  # seconds

TRACKING = {
    "once for each read": ["a CLIENT TRACKING ON; GET k", "b SET k 1", "b SET k 2", "a GET k; GET k", "b DEL k", "b DEL k"],
    "writes that change nothing": ["b SET k 1; SADD s x", "a CLIENT TRACKING ON; GET k; SMEMBERS s; GET none",
                                   "b SETNX k 2; SADD s x; SREM s y; DEL none; PERSIST k; LPUSH k x; EXPIRE none 100", "b EXPIRE k 1000"],
    "own write": ["a CLIENT TRACKING ON; GET k", "a SET k 1", "a GET k", "a INCR k; PING"],
    "own writes in a pipeline": ["a CLIENT TRACKING ON; GET k; SET k 1; GET k; SET k 2; GET k", "b SET k 3"],
    "own transaction": ["a CLIENT TRACKING ON; GET k; GET j", "a MULTI; SET k 1; PING; SET j 1; EXEC; PING"],
    "read and write in a transaction": ["a CLIENT TRACKING ON", "a MULTI; GET k; SET k 1; EXEC", "b SET k 2"],
    "write and read in a transaction": ["a CLIENT TRACKING ON", "a MULTI; SET k 1; GET k; EXEC", "b SET k 2"],
    "own script": ["a CLIENT TRACKING ON; GET k", "a EVAL %s 1 k; PING" % INCR],
    "reads of a script": ["a CLIENT TRACKING ON; EVAL_RO %s 1 k; EVAL %s 1 j" % (READ, READ), "b SET k 1", "b SET j 1"],
    "writes track nothing": ["a CLIENT TRACKING ON; INCR k; GETSET j 1; GETEX j", "b SET k 5; SET j 5"],
    "no loop": ["a CLIENT TRACKING ON NOLOOP; MGET k j i", "a SET k 1; MULTI; SET j 1; EXEC; EVAL %s 1 i" % INCR, "a GET k", "b SET k 2"],
    "no loop, and a later write": ["a CLIENT TRACKING ON NOLOOP; GET k", "a SET k 1", "b SET k 2"],
    "several keys": ["a CLIENT TRACKING ON; MGET k j i", "b MSET k 1 j 1 h 1", "a EXISTS k j", "b RENAME k j"],
    "two readers": ["a CLIENT TRACKING ON; GET k", "c CLIENT TRACKING ON; GET k", "b SET k 1"],
    "other database": ["a CLIENT TRACKING ON; GET k", "b SELECT 1; SET k 1"],
    "expiry": ["b SET k 1 PX %d" % (WAIT * 1000), "a CLIENT TRACKING ON NOLOOP; GET k", "sleep"],
    "flush": ["b SET k 1", "a CLIENT TRACKING ON; GET k", "c CLIENT TRACKING ON BCAST", "b FLUSHALL", "b SET k 1"],
    "own flush": ["a CLIENT TRACKING ON; GET k", "a FLUSHDB; PING"],
    "off": ["a CLIENT TRACKING ON; GET k; CLIENT TRACKING OFF", "b SET k 1"],
    "reset": ["a CLIENT TRACKING ON; GET k; RESET; CLIENT TRACKINGINFO", "b SET k 1"],
    "opt in": ["a CLIENT TRACKING ON OPTIN; GET k; CLIENT CACHING YES; GET j; GET i; CLIENT CACHING NO; CLIENT TRACKINGINFO", "b MSET k 1 j 1 i 1"],
    "opt out": ["a CLIENT TRACKING ON OPTOUT; GET k; CLIENT CACHING NO; CLIENT TRACKINGINFO; GET j; CLIENT CACHING YES", "b MSET k 1 j 1"],
    "broadcast": ["a CLIENT TRACKING ON BCAST PREFIX x PREFIX y", "b SET x1 1", "b SET z 1", "b DEL x1", "a SET y1 1", "a CLIENT TRACKINGINFO"],
    "broadcast without loop": ["a CLIENT TRACKING ON BCAST NOLOOP", "a SET k 1", "b SET j 1"],
    "broadcast of a transaction": ["a CLIENT TRACKING ON BCAST", "b MULTI; SET k 1; SET k 2; EXEC"],
    "options": ["a CLIENT TRACKING ON PREFIX x; CLIENT TRACKING ON OPTIN OPTOUT; CLIENT TRACKING ON BCAST OPTIN; CLIENT CACHING YES; CLIENT GETREDIR",
                "a CLIENT TRACKING ON BCAST PREFIX ab PREFIX abc; CLIENT TRACKING ON BCAST PREFIX ab; CLIENT TRACKING ON BCAST PREFIX a",
                "a CLIENT TRACKING ON; CLIENT TRACKING OFF; CLIENT TRACKING ON OPTIN; CLIENT TRACKING ON OPTOUT; CLIENT TRACKING ON; CLIENT GETREDIR"],
    "redirect": ["r SUBSCRIBE __redis__:invalidate", "s CLIENT TRACKING ON REDIRECT $r; GET k; GET j", "b SET k 1", "s SET j 1", "b FLUSHALL"],
    "redirect to RESP3": ["s CLIENT TRACKING ON REDIRECT $a; GET k", "b SET k 1"],
    "redirect without subscription": ["s CLIENT TRACKING ON REDIRECT $r; GET k", "b SET k 1", "r PING"],
    "broken redirect": ["r SUBSCRIBE __redis__:invalidate", "a CLIENT TRACKING ON REDIRECT $r; GET k", "b CLIENT KILL ID $r", "b SET k 1",
                        "a CLIENT TRACKINGINFO"],
    "RESP2 without redirect": ["r CLIENT TRACKING ON; GET k", "b SET k 1", "r PING"],
    "blocked reader": ["a CLIENT TRACKING ON; GET k; LLEN l; BLPOP l 0", "b SET k 1", "b RPUSH l x"],
    "subscribed reader": ["a CLIENT TRACKING ON; GET k; SUBSCRIBE news", "b SET k 1", "b PUBLISH news x"],
    "replies off": ["a CLIENT TRACKING ON; GET k; CLIENT REPLY OFF", "b SET k 1", "a CLIENT REPLY ON"],
}

PAUSE = {
    "writes": ["b CLIENT PAUSE 60000 WRITE", "a GET k; SET k 1; GET k; PING", "c GET k; PING; DBSIZE", "b CLIENT UNPAUSE"],
    "what counts as a write": ["b SET k 1; CLIENT PAUSE 60000 WRITE", "a PUBLISH news x", "r EVAL %s 1 k" % READ,
                               "s EVAL_RO %s 1 k; GETEX k" % READ,
                               "b CLIENT UNPAUSE"],
    "transactions": ["b CLIENT PAUSE 60000 WRITE", "a MULTI; GET k; EXEC", "a MULTI; GET k; SET k 1; EXEC", "b CLIENT UNPAUSE"],
    "queued before the pause": ["a MULTI; SET k 1", "b CLIENT PAUSE 60000 WRITE", "a GET k; EXEC", "b CLIENT UNPAUSE"],
    "inside a transaction": ["b MULTI; SET k 1; CLIENT PAUSE 60000 WRITE; SET j 1; EXEC", "a SET k 2", "b CLIENT UNPAUSE"],
    "errors": ["b CLIENT PAUSE 60000 WRITE", "a SET k; NOTHING; LPUSH", "b CLIENT PAUSE x; CLIENT PAUSE -1; CLIENT PAUSE 1 READ; CLIENT UNPAUSE"],
    "a shorter pause does not end it": ["b CLIENT PAUSE 60000 WRITE; CLIENT PAUSE 0 WRITE", "a SET k 1", "b CLIENT UNPAUSE"],
    "order of the paused": ["b CLIENT PAUSE 60000 WRITE", "c INCR k", "a INCR k", "r INCR k", "b CLIENT UNPAUSE"],
    "all, until it ends": ["b CLIENT PAUSE %d; PING" % (WAIT * 1000), "a GET k", "c NOTHING; PING", "sleep"],
    "blocking commands": ["a BLPOP l 0", "b CLIENT PAUSE 60000 WRITE", "c RPUSH l x", "r BLPOP m 0", "b CLIENT UNPAUSE"],
    "timeout of a blocked client": ["a BLPOP l %d" % WAIT, "b CLIENT PAUSE 60000 WRITE", "sleep", "b CLIENT UNPAUSE"],
    "unblock": ["b CLIENT PAUSE 60000 WRITE", "a SET k 1", "b CLIENT UNBLOCK $a", "b CLIENT UNPAUSE"],
    "invalidations": ["a CLIENT TRACKING ON; GET k", "b CLIENT PAUSE 60000 WRITE", "c SET k 1", "b CLIENT UNPAUSE"],
}


# Skein invalidates the keys of a write when it accepts the command, not when it executes it. So in these dialogues the replies must be
# equal, but an invalidation may come earlier than in Redis, and there may be more of them.
EARLIER = {"writes that change nothing", "own write", "own writes in a pipeline", "own transaction", "read and write in a transaction",
           "write and read in a transaction", "own script", "no loop, and a later write", "blocked reader"}


def is_invalidation(message):
    return message[0] == ">" and message[1][0] == b"$invalidate"


def without_invalidations(received):
    return {name: replies for name, messages in received.items() if (replies := [each for each in messages if not is_invalidation(each)])}


def first_invalidations(transcript):
    """For each connection and key, the step of its first invalidation, and how many replies that step had brought before."""
    found = {}
    for step, received in enumerate(transcript):
        for name, messages in received.items():
            for at, message in enumerate(messages):
                for key in plain(message)[1] or [None] if is_invalidation(message) else []:
                    found.setdefault((name, key), (step, sum(not is_invalidation(each) for each in messages[:at])))
    return found


def is_no_later(found, expected):
    own = first_invalidations(found)
    return ([*map(without_invalidations, found)] == [*map(without_invalidations, expected)]
            and all(key in own and own[key] <= place for key, place in first_invalidations(expected).items()))


def receive(connection):
    """Yields the messages that have arrived."""
    while connection.socket and (connection.position < len(connection.buffer) or select.select([connection.socket], [], [], 0)[0]):
        try:
            yield connection.reply()
        except ConnectionLost:
            connection.close()
            yield b"closed"


def play(port, steps, is_complete):
    """Returns what each connection received in each step. A step ends when `is_complete` accepts the result so far, or after a timeout."""
    call(port, "FLUSHALL")
    connections = {name: Connection("127.0.0.1", port, 2 if name in "rs" else 3) for name in "abcrs"}
    ids = {"$" + name: plain(connection("CLIENT", "ID")) for name, connection in connections.items()}

    def normalized(reply, previous=None):
        """Without client ids, and with only the beginning of an error."""
        if isinstance(reply, tuple):
            return reply[0], [normalized(item, before) for item, before in zip(reply[1], [None, *reply[1]])]
        if previous in (b"$redirect", b"$tracking-redir-broken"):
            return next((name for name, number in ids.items() if number == plain(reply)), reply)
        return b" ".join(reply.split()[:3]) if is_error(reply) else reply
    transcript = []
    for step in steps:
        if step == "sleep":
            time.sleep(WAIT + 0.5)
        else:
            commands = [[ids.get(word, word) for word in shlex.split(line)] for line in step[2:].split(";")]
            connections[step[0]].send(b"".join(encoded(*words) for words in commands))
        transcript.append({})
        for _ in range(100):
            time.sleep(0.05 * SLOWDOWN)
            for name, connection in connections.items():
                for message in receive(connection):
                    transcript[-1].setdefault(name, []).append(normalized(message))
            if is_complete(transcript):
                break
    for connection in connections.values():
        connection.close()
    return transcript


@marks.slow
@marks.alone
@marks.with_references("redis8")
@marks.variants("nodes", [1, 3])
def test_dialogues(site, reference, nodes):
    """With three nodes, through a follower. It runs alone, because Redis gets a fixed time for each step."""
    redis, port = site.redis(reference), site.skein(nodes, "tracking-max-staleness 60000").nodes()[0][1]
    # The first tracking client of a node may be told to drop all keys.
    site.client(port, resp=3)("CLIENT TRACKING ON")
    time.sleep(1)
    differences = []
    for name, steps in [*TRACKING.items(), *PAUSE.items()]:
        expected, agrees = play(redis.port, steps, lambda _: True), is_no_later if name in EARLIER else operator.eq
        found = play(port, steps, lambda so_far: agrees(so_far, expected[:len(so_far)]))
        if not agrees(found, expected):
            differences += ["%s: %s\n  Redis %s\n  Skein %s" % (name, *each) for each in zip(steps, expected, found) if each[1] != each[2]]
    assert not differences, "\n".join(differences)
