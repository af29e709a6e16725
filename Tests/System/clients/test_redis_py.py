"""Runs the examples of docs/using/clients.md for redis-py with a real cluster, and counts exactly while nodes are killed."""

import re
import select
import socket
import threading
import time

import pytest
import redis

from ..harness.recipes import examples, section

THREADS = 6


def page_text(nodes):
    return section("docs/using/clients.md", "Python: redis-py", nodes.ports)


@pytest.fixture
def nodes(site):
    return site.skein(3)


@pytest.fixture
def page(nodes):
    """Runs the examples, and returns the names that they define."""
    names, blocks = {}, examples(page_text(nodes), "python")
    assert len(blocks) == 6, "%d examples" % len(blocks)
    for example in blocks:
        exec(compile(example, "docs/using/clients.md", "exec"), names)
    node = names["cluster"].nodes[0]
    found = node.mget("record", "visits", "balance:grace", "user:barbara")
    assert found == ["42", "1", "10", "new"], found
    return names


def test_count_through_failovers(nodes, page):
    """Threads count with single commands and with transactions while each node is killed once, first the leader."""
    counted, stopping, failures = [0] * THREADS, threading.Event(), []

    def count(thread):
        try:
            # Each begins at another node, so that some are connected to the one that dies.
            cluster = page["Cluster"](*(("127.0.0.1", nodes.base + (thread + each) % 3) for each in range(3)))
            once = page["Once"](cluster)
            while not stopping.is_set():
                once.execute("INCR", "counter")
                replies = once.transaction(("INCR", "counter"), ("INCRBYFLOAT", "half", "0.5"))
                assert len(replies) == 2, replies
                counted[thread] += 2
        except BaseException as error:
            failures.append(error)
            raise

    watched = [0, 0, 0]  # done, perhaps done, given up because somebody else wrote

    def count_watched(thread):
        """Reads a number and writes it back increased, if nobody else has written it meanwhile."""
        each = page["cluster"].nodes
        at = thread
        while not stopping.is_set():
            result = None
            try:
                with each[at % 3].pipeline() as pipeline:
                    pipeline.watch("watched")
                    value = int(pipeline.get("watched") or 0)
                    pipeline.multi()
                    pipeline.set("watched", value + 1)
                    result = 1
                    pipeline.execute()
                    result = 0
            except redis.WatchError as error:
                # redis-py also raises it when the connection ends. The transaction may then have taken effect.
                if "Watched variable changed" in str(error):
                    result = 2
            except redis.RedisError:
                at += 1
            if result is not None:
                with lock:
                    watched[result] += 1

    lock = threading.Lock()
    threads = [threading.Thread(target=count, args=(each,), daemon=True) for each in range(THREADS)]
    threads += [threading.Thread(target=count_watched, args=(each,), daemon=True) for each in range(3)]
    for thread in threads:
        thread.start()
    while not (first := nodes.leader()):
        time.sleep(0.1)
    for node in [first] + [each for each in (1, 2, 3) if each != first]:
        time.sleep(1)
        before = sum(counted)
        nodes.kill(node)
        time.sleep(2)
        assert sum(counted) > before, "nothing was counted after node %s was killed" % node
        nodes.start()
    stopping.set()
    for thread in threads:
        thread.join()
    assert not failures, failures
    node = page["cluster"].nodes[0]
    done, unknown, lost = watched
    assert done <= int(node.get("watched")) <= done + unknown and done > 100 < lost, (watched, node.get("watched"))
    found = int(node.get("counter")), float(node.get("half"))
    assert found == (sum(counted), sum(counted) / 4), "counted %d, found %s" % (sum(counted), found)
    print("measured: redis-py counted to %d while each node was killed once" % found[0])


def test_listen_through_failovers(nodes, page):
    """A thread publishes numbers, every second one in a script, and others hear them, while each node is killed once."""
    heard, stopping = [[] for _ in range(THREADS)], threading.Event()

    def hear(thread):
        page["listen"]("numbers", lambda text: heard[thread].append(int(text)) or stopping.is_set())

    def publish():
        each, number = page["cluster"].nodes, 0
        script = "return redis.call('PUBLISH', KEYS[1], ARGV[1])"
        while not all(not thread.is_alive() for thread in listeners):
            number += 1
            try:
                if number % 2:
                    each[number % 3].publish("numbers", number)
                else:
                    each[number % 3].eval(script, 1, "numbers", number)
            except redis.RedisError:
                pass
            time.sleep(0.002)

    listeners = [threading.Thread(target=hear, args=(each,), daemon=True) for each in range(THREADS)]
    publisher = threading.Thread(target=publish, daemon=True)
    for thread in listeners + [publisher]:
        thread.start()
    for node in (1, 2, 3):
        time.sleep(1)
        before = [len(each) for each in heard]
        nodes.kill(node)
        time.sleep(2)
        assert all(len(each) > most + 100 for each, most in zip(heard, before)), (before, list(map(len, heard)))
        nodes.start()
    stopping.set()
    for thread in listeners + [publisher]:
        thread.join()
    assert all(len(set(each)) == len(each) for each in heard), "a message came twice"
    print("measured: %d clients heard %s messages while each node was killed once" % (THREADS, list(map(len, heard))))


def lose_a_reply(port):
    """Returns the port of a proxy that closes the connection instead of passing on the first reply to an INCR."""
    listener, lost = socket.create_server(("127.0.0.1", 0)), threading.Event()

    def serve(client):
        asked = False
        with client, socket.create_connection(("127.0.0.1", port)) as node:
            while True:
                for ready in select.select([client, node], [], [])[0]:
                    data = ready.recv(65536)
                    if not data:
                        return
                    if ready is client:
                        asked = b"INCR" in data
                        node.sendall(data)
                    elif asked and not lost.is_set():
                        lost.set()
                        return
                    else:
                        client.sendall(data)

    def accept():
        while True:
            threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return listener.getsockname()[1]


def test_lost_replies(nodes, page):
    """The page says that redis-py counts twice by default, and that Once does not."""
    assert redis.Redis(port=lose_a_reply(nodes.base)).incr("default") == 2
    once = page["Once"](page["Cluster"](("127.0.0.1", lose_a_reply(nodes.base))))
    assert once.execute("INCR", "once") == 1
    assert page["cluster"].nodes[0].get("once") == "1"


def test_what_fails(nodes, page):
    """Each call in the page's table must fail. When one begins to work, the page needs a change."""
    calls = re.findall(r"^\| `((?:node|redis)\..*?)` \|", page_text(nodes), re.M)
    assert len(calls) == 1, calls
    node = page["cluster"].nodes[0]
    for call in calls:
        with pytest.raises((redis.RedisError, redis.exceptions.RedisClusterException), match="unknown command|Cluster mode is not enabled"):
            eval(call, {"redis": redis, "node": node})


def test_locks(page):
    """A lock excludes others, on every node, and only its owner releases or extends it. Both are scripts."""
    nodes = page["cluster"].nodes
    lock = nodes[0].lock("lock", timeout=30)
    assert lock.acquire()
    assert not nodes[1].lock("lock", timeout=30).acquire(blocking=False)
    assert lock.extend(30) and 30_000 < nodes[1].pttl("lock") <= 60_000
    lock.release()
    assert nodes[2].get("lock") is None
    with pytest.raises(redis.exceptions.LockError):
        lock.release()
