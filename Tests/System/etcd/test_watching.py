"""What watchers are promised, in the situations where etcd or its other implementations have broken the promise."""

import contextlib
import itertools
import signal
import time

from ..harness import TOOL, background, nodes, repeating, run, same, wait
from .client import TIMEOUT, prefix, refusal
from .support import COMPACTED, leader, split

OFTEN = "etcd-watch-progress-interval 200"
MB = 1 << 20


def revisions(events):
    return [event.kv.mod_revision for event in events]


def test_progress_in_order(site):
    """Progress must neither overtake events nor fall behind them (etcd#15220), also while a watcher catches up."""
    members = site.cluster(3, OFTEN)
    writer, notifications = members[0].grpc(), 0
    for _ in range(40):
        writer.put("key", "x" * 50_000)
    with repeating(lambda: writer.put("key"), 0.002):
        for node in members * site.size(1, 10):
            with contextlib.closing(node.grpc().watch("key", start_revision=2, progress_notify=True)) as stream:
                # Every revision changes the key.
                seen = 1
                for _ in range(20):
                    acknowledged = writer.revision()
                    stream.send(progress_request={})
                    while (response := stream.next()).watch_id != -1:
                        assert revisions(response.events) == list(range(seen + 1, seen + 1 + len(response.events)))
                        seen += len(response.events)
                        assert response.events or response.header.revision == seen, response
                    assert response.header.revision == seen, "progress"
                    assert seen >= acknowledged
                    notifications += 1
    print("%d notifications among %d events" % (notifications, seen))


def test_progress_of_quiet_and_future_watchers(site):
    """A watcher without any event gets progress (etcd#17507), but none before its start revision (etcd#20221)."""
    node, = site.cluster(1, OFTEN)
    client = node.grpc()
    start = client.put("other") + 5
    quiet, periodic = client.watch("quiet"), node.json().watch("quiet", progress_notify=True)
    future = client.watch("other", start_revision=start, progress_notify=True)
    for _ in range(2):
        revision = client.put("other")
        future.send(progress_request={})
        quiet.send(progress_request={})
        response = quiet.next()
        assert (response.watch_id, response.header.revision) == (-1, revision)
        wait(lambda: periodic.next().header.revision == revision, "the periodic notification is current")
    assert future.poll(0.2) is None
    while client.put("other") < start:
        pass
    while not (response := future.next()).events:
        # A client resumes one later, which is still its start.
        assert response.header.revision == start - 1
    assert revisions(response.events) == [start]


def test_compaction_boundary(site):
    """Deletions at exactly the compaction revision stay (etcd#18089, etcd#19179), and so does the revision (etcd#17780)."""
    node, = site.cluster(1)
    client = node.grpc()
    client.put("key/1")
    client.put("key/2")
    revision = client.delete(**prefix("key/"))
    client.call("Compact", revision=revision, physical=True)
    for is_last in False, True:
        client = node.grpc()
        assert client.revision() == revision
        assert refusal(client.get, "key/1", revision=revision - 1) == COMPACTED
        stream = client.watch(**prefix("key/"), start_revision=revision - 1)
        response = stream.next()
        assert (response.canceled, response.compact_revision) == (True, revision)
        stream.send(create_request=prefix("key/") | {"start_revision": revision})
        assert [(event.type, event.kv.key, event.kv.mod_revision) for event in stream.events(2)] == [(1, b"key/1", revision), (1, b"key/2", revision)]
        if not is_last:
            node.kill()
            node.restart()


def test_stalled(site):
    """Watchers that read nothing cost at most 64 MB. Later they get every event, or are told of the compaction (etcd#17529)."""
    node, = site.cluster(1, "wal-max-size 2gb")
    writer, value, (_, *front) = node.grpc(), site.random.randbytes(MB // 4), node.pids()
    first = writer.put("key", value) + 1
    streams = [client.stream("Watch", create_request={"key": b"key", "prev_kv": True}) for client in (node.grpc(), node.grpc(), node.json())]
    assert all(stream.take().created for stream in streams)
    live = node.grpc().watch("key")
    # The node's resident memory has the history too, so only its buffers count.
    cost = lambda: sum(map(nodes.resident, front)) + sum(
        int(word[8:]) for word in node.client()("CLIENT", "LIST").split() if word.startswith(b"tot-mem="))
    before, peak = cost(), 0
    for _ in range(site.size(200, 4000)):
        last = writer.put("key", value)
        assert revisions(live.events(1)) == [last]
        peak = max(peak, cost() - before)
    assert peak <= 64 * MB, "%d MB" % (peak // MB)

    def drain(stream):
        """Returns the last response, and the next revision."""
        expected = first
        while expected <= last and not (response := stream.take()).canceled:
            for event in response.events:
                assert (event.kv.mod_revision, event.kv.value, event.prev_kv.value) == (expected, value, value), expected
                expected += 1
        return response, expected
    assert background(drain, streams[0]).result(10 * TIMEOUT)[1] == last + 1
    writer.call("Compact", revision=last, physical=True)
    for stream in streams[1:]:
        assert background(drain, stream).result(TIMEOUT)[0].compact_revision == last
    print("three watchers that were %d MB behind cost %d MB together" % ((last + 1 - first) // 2, peak // MB))


def test_fragments(site):
    """A revision of 4 MB arrives in one response, unless the watcher allows fragments."""
    node, = site.cluster(1)
    client, keys = node.grpc(), [b"key/%d" % number for number in range(10)]
    for key in keys:
        revision = client.put(key, "x" * 400_000) + 1
    watchers = lambda: [client.watch(**prefix("key/"), prev_kv=True, start_revision=revision, fragment=each) for each in (False, True)]
    current = watchers()
    client.delete(**prefix("key/"))
    for whole, divided in current, watchers():
        response, parts = whole.next(), [divided.next()]
        assert ([event.kv.key for event in response.events], response.fragment) == (keys, False)
        while parts[-1].fragment:
            parts.append(divided.next())
        assert [event for part in parts for event in part.events] == list(response.events)
        assert max(part.ByteSize() for part in parts) <= 2 * MB


def test_beside_large_ranges(site):
    """Large responses must not starve a watch on the same connection (etcd#15402), whether the client reads them or not."""
    node, = site.cluster(1)
    writer, shared, delays = node.grpc(), node.grpc(), []
    count = site.size(20, 200)
    for number in range(count):
        writer.put("large/%d" % number, "x" * 100_000)
    stream = shared.watch("key")
    unread = [shared.stream("Range", **prefix("large/")) for _ in range(3)]
    with contextlib.ExitStack() as readers:
        for _ in range(4):
            readers.enter_context(repeating(lambda: same(len(shared.contents(**prefix("large/"))), count)))
        for _ in range(site.size(10, 200)):
            time.sleep(0.05)
            revision, begun = writer.put("key"), time.monotonic()
            assert revisions(stream.events(1)) == [revision]
            delays.append(time.monotonic() - begun)
    assert [len(each.next().kvs) for each in unread] == [count] * 3
    assert max(delays) < site.size(10, 1), delays
    print("the slowest event took %.0f ms" % (1000 * max(delays)))


def test_without_a_leader(site):
    """A node that is cut off ends the streams that require a leader (kubernetes#89488). The others go on afterwards."""
    members = site.cluster(3)
    for node in site.size([leader(members)], members):
        # The previous round froze this node. Its front end learns of the new leader with the next heartbeat.
        node.serves_etcd()
        client, no_leader = node.grpc(metadata=[("hasleader", "true")]), (14, "etcdserver: no leader")
        demanding, patient = client.watch("key"), node.grpc().watch("key")
        others = [each for each in members if each is not node]
        for other in others:
            other.process.send_signal(signal.SIGSTOP)
        begun = time.monotonic()
        assert refusal(demanding.next) == no_leader
        seconds = time.monotonic() - begun
        assert seconds < site.size(20, 5), seconds
        assert refusal(client.watch, "key") == no_leader
        assert refusal(client.put, "key") == no_leader
        for other in others:
            other.process.send_signal(signal.SIGCONT)
        wait(lambda: client.watch("key"), "the node has a leader again")
        revision = wait(lambda: client.put("key"), "the node accepts writes")
        assert revisions(patient.events(1)) == [revision]
    print("ended after %.1f s" % seconds)


def test_through_failover_split_and_move(site):
    """The clients of a node that stays up notice nothing: each write takes effect once, and the watch has every event."""
    members = site.cluster(4, "auto-split no")
    old = leader(members)
    node = next(each for each in members if each is not old)
    client, numbers, terms = node.grpc(), itertools.count(2), []
    streams = [each.grpc().watch("key") for each in members if each is not old]

    def write():
        number = next(numbers)
        header = client.call("Put", key=b"key", value=b"%d" % number).header
        assert header.revision == number
        terms.append(header.raft_term)
    with repeating(write, 0.02):
        for event in (lambda: None, old.kill, old.restart, lambda: split(node), lambda: run(TOOL, "node", "drain", node.name, "-p", node.port)):
            event()
            count = len(terms)
            wait(lambda: len(terms) > count + 5, "the writes go on", 60)
    assert terms == sorted(terms) and terms[0] < terms[-1], terms
    for stream in streams:
        assert [(event.kv.mod_revision, int(event.kv.value)) for event in stream.events(len(terms))] == [(each + 2, each + 2) for each in range(len(terms))]
