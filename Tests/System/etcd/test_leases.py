"""Leases through failovers, and the locks and elections that are built on them."""

import contextlib
import itertools
import json
import time

from ..harness import background, parallel, repeating, wait
from .client import TIMEOUT, Refused, prefix, refusal
from .support import Endpoint, fail_over

GRACE = 5  # seconds after an election, for leases with a shorter TTL


def roaming(members, connect=Endpoint.grpc):
    """Returns a function that calls its argument with a client, and with that of the next node while one is unavailable."""
    clients = [connect(node) for node in members]

    def attempt(function):
        deadline = time.monotonic() + TIMEOUT
        while True:
            try:
                return function(clients[0])
            except OSError as error:
                if getattr(error, "code", 14) != 14 or time.monotonic() > deadline:
                    raise
            clients.append(clients.pop(0))
            time.sleep(0.02)
    return attempt


def renew_by_grpc(client, leases):
    """Returns each response's id and TTL."""
    with contextlib.closing(client.stream("LeaseKeepAlive")) as stream:
        for lease in leases:
            stream.send(ID=lease)
        return [(response.ID, response.TTL) for response in (stream.next() for _ in leases)]


def renew_by_json(client, leases):
    _, body = client.request("POST", "/v3/lease/keepalive", "".join('{"ID":"%d"}' % lease for lease in leases))
    results = [json.loads(line).get("result") for line in body.splitlines()]
    if None in results:
        raise ConnectionError(body[-300:])
    return [(int(result["ID"]), int(result.get("TTL", 0))) for result in results]


class Abandoned:
    """Grants leases that nobody renews, and observes when their keys vanish, and when the term changes."""

    def __init__(self, members):
        self.granter, self.observer, self.numbers = roaming(members), roaming(members), itertools.count()
        self.deadlines, self.ends, self.elections = {}, {}, []
        self.term, self.observed = None, time.monotonic() - 1

    def grant(self):
        number, before = next(self.numbers), time.monotonic()
        key, seconds = b"abandoned/%d" % number, 2 + number % 3
        lease, after = self.granter(lambda client: client.grant(seconds)), time.monotonic()
        try:
            self.granter(lambda client: client.put(key, lease=lease))
            self.deadlines[key] = before + seconds, after + seconds
        except Refused as error:
            assert error.code == 5 and time.monotonic() > before + seconds, error

    def observe(self):
        known, before = set(self.deadlines), time.monotonic()
        response = self.observer(lambda client: client.call("Range", keys_only=True, **prefix("abandoned/")))
        now = time.monotonic()
        for key in known - {pair.key for pair in response.kvs}:
            self.ends.setdefault(key, now)
        if response.header.raft_term != self.term:
            self.elections.append((self.observed, now))
        self.term, self.observed = response.header.raft_term, before

    def lateness(self, key):
        """Seconds after its deadline, or after the grace period that covers it."""
        earliest, due = self.deadlines[key]
        # The cluster's clock counts milliseconds.
        assert self.ends[key] > earliest - 0.002, "%s expired %.3f s early" % (key, earliest - self.ends[key])
        for begun, ended in self.elections:
            if begun < min(due + 1, self.ends[key]):
                due = max(due, ended + GRACE)
        return self.ends[key] - due


def test_through_failovers(site):
    members = site.cluster(3)
    count, seconds, failovers = site.size((200, 12, 1), (10_000, 10, 10))
    client, kept, abandoned = members[0].grpc(), [], Abandoned(members)
    by_grpc, by_json = roaming(members), roaming(members, Endpoint.json)

    def grant(_):
        lease = client.grant(seconds)
        kept.append(lease)
        client.put("kept/%d" % lease, lease=lease)

    def renew():
        # Python's gRPC streams are too slow for thousands of messages a second.
        leases, begun = list(kept), time.monotonic()
        found = by_grpc(lambda client: renew_by_grpc(client, leases[:100]))
        for first in range(100, len(leases), 2000):
            found += by_json(lambda client: renew_by_json(client, leases[first:first + 2000]))
        assert found == [(lease, seconds) for lease in leases], "a round of renewals that took %.1f s" % (time.monotonic() - begun)

    with repeating(renew, site.size(1, 2)):
        parallel(grant, range(count), 8)
        # When this has expired, the others would have too, but for their renewals.
        client.put("control", lease=client.grant(seconds))
        with repeating(abandoned.observe, 0.05):
            with repeating(abandoned.grant, 0.2):
                for _ in range(failovers):
                    time.sleep(site.size(2, GRACE + 4))
                    fail_over(members)
                time.sleep(GRACE)
            wait(lambda: len(abandoned.ends) == len(abandoned.deadlines) and client.get("control") is None, "the abandoned leases expire", 60)
        assert sorted(pair[4] for pair in client.contents(**prefix("kept/")).values()) == sorted(kept)
    latest = max(map(abandoned.lateness, abandoned.deadlines))
    assert latest <= site.size(5, 1), "a lease expired %.2f s late" % latest
    print("%d leases survived %d failovers; %d abandoned ones expired, at most %.2f s late" % (count, failovers, len(abandoned.ends), latest))


def test_waiter_whose_lease_ends(site):
    """Neither a lock nor an election goes to a waiter whose lease has ended meanwhile (etcd#11456)."""
    node, = site.cluster(1)
    client = node.grpc()
    for method in "Lock", "Campaign":
        holder, expiring, revoked, last = (client.grant(seconds) for seconds in (600, 4, 600, 600))
        contenders = lambda: {pair[4] for pair in client.contents(**prefix(method + "/")).values()}
        calls = {}
        for lease in holder, expiring, revoked, last:
            calls[lease] = background(client.call, method, name=method.encode(), lease=lease)
            wait(lambda: lease in contenders() or calls[lease].done(), "the contender has its key")
        calls[holder].result(TIMEOUT)
        client.call("LeaseRevoke", ID=revoked)
        wait(lambda: contenders() == {holder, last}, "the lease expires")
        assert not calls[last].done()
        client.call("LeaseRevoke", ID=holder)
        calls[last].result(TIMEOUT)
        for lease in expiring, revoked:
            assert refusal(calls[lease].result, TIMEOUT)[0] != 4, "the waiter was never told"


def test_mutual_exclusion(site):
    """Clients of all nodes count under a lock, without transactions. A waiter that gives up leaves no key."""
    members, rounds = site.cluster(3), site.size(5, 200)

    def count(client):
        lease = client.grant(3600)
        for _ in range(rounds):
            key = client.call("Lock", name=b"lock", lease=lease).key
            client.put("counter", int(client.get("counter") or 0) + 1)
            client.call("Unlock", key=key)
    parallel(count, [connect() for node in members for connect in (node.grpc, node.json)])
    client = members[0].grpc()
    assert int(client.get("counter")) == 6 * rounds

    first = client.call("Campaign", name=b"vote", lease=client.grant(600), value=b"first").leader
    observer = members[1].json().stream("Observe", name=b"vote")
    assert observer.next().kv.value == b"first"
    waiters = []
    for value in b"impatient", b"second":
        waiters.append(members[2].grpc().stream("Campaign", name=b"vote", lease=client.grant(600), value=value))
        wait(lambda: len(client.contents(**prefix("vote/"))) == 1 + len(waiters), "the candidate waits")
    waiters[0].close()
    wait(lambda: len(client.contents(**prefix("vote/"))) == 2, "the candidate's key is removed")
    client.call("Proclaim", leader=first, value=b"changed")
    assert observer.next().kv.value == b"changed"
    client.call("Resign", leader=first)
    assert observer.next().kv.key == waiters[1].next().leader.key
