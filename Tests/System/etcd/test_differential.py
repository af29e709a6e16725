"""Sends the same requests to etcd 3.5.16 and to Skein, and compares responses, revisions, errors and events."""

import collections
import contextlib
import json
import time

from ..harness.marks import slow
from .client import EVERYTHING, TIMEOUT, Refused
from .requests import TTL, Requests
from .schema import METHODS

# All that is not compared exactly. A run reports how often it has met each.
EXCEPTIONS = {
    "identity": "cluster id, member id and term differ between any two clusters; they must be set in the same headers",
    "remaining TTL": "it depends on the clock, so it may differ by the duration of the calls",
    "order of leases": "etcd lists leases by their deadlines, and a lease's keys in the order of a hash table",
    "ties in sorting": "etcd's sort is unstable above 12 pairs, so a sort by anything but the key gets a range of at most 12 keys",
    "batches of events": "how many revisions share a watch response, and so its header, depends on timing; no revision may be divided",
    "watch at the compaction revision": "etcd 3.5.16 loses deletions there (etcd#19179), so it starts one later; see watching.compaction_boundary",
    "serializable": "a follower may be behind, so the read is repeated until it agrees",
    "keeping a deleted value": "etcd crashes on ignore_value or ignore_lease after an unbounded delete of that key in the same transaction",
    "two faults": "if both key and lease are missing for ignore_value, etcd names the key in a transaction and the lease in a Put; Skein the key",
    "code of a lock's error": "etcd's Lock and Election services turn NotFound for a missing lease into Unknown, with the same text",
    "HTTP status 412": "etcd 3.5 gives FailedPrecondition the status 412, and 3.6, whose version Skein reports, 400",
}
NO_KEY, NO_LEASE = (3, "etcdserver: key not found"), "etcdserver: requested lease not found"


def operations(transaction):
    """The kinds and requests of all operations, in both branches and at any depth."""
    for operation in transaction["success"] + transaction["failure"]:
        (kind, fields), = operation.items()
        yield from operations(fields) if kind == "request_txn" else [(kind, fields)]


class Comparison:
    """`theirs` is a client of etcd. Each request goes to a random one of `ours`."""

    def __init__(self, site, theirs, ours):
        self.random, self.theirs, self.ours = site.random, theirs, ours
        self.requests, self.watchers = Requests(site.random), []
        self.counts, self.exceptions = collections.Counter(), collections.Counter()

    def allow(self, exception):
        assert exception in EXCEPTIONS
        self.exceptions[exception] += 1

    def outcome(self, client, name, fields):
        try:
            if not METHODS[name].is_stream:
                return self.normalized(client.call(name, **fields))
            with contextlib.closing(client.stream(name, **fields)) as stream:
                return self.normalized(stream.next())
        except Refused as error:
            if error.http_status == 412:
                self.allow("HTTP status 412")
                error.http_status = 400
            return error.code, error.text, error.http_status

    def normalized(self, response):
        self.allow("identity")
        for name in "cluster_id", "member_id", "raft_term":
            setattr(response.header, name, min(1, getattr(response.header, name)))
        for name, order in ("keys", bytes), ("leases", lambda lease: lease.ID):
            if len(getattr(response, name, ())) > 1:
                self.allow("order of leases")
                getattr(response, name).sort(key=order)
        return response

    def agree(self, ours, theirs, request):
        assert ours == theirs, "after %d operations, at revision %d, compacted at %d: %.3000r\n--- etcd:\n%.3000s\n--- Skein:\n%.3000s" % (
            self.counts["operations"], self.requests.revision, self.requests.compacted, request, theirs, ours)

    def call(self, name, /, **fields):
        client, begun = self.random.choice(self.ours), time.monotonic()
        theirs, ours = (self.outcome(each, name, fields) for each in (self.theirs, client))
        while fields.get("serializable") and ours != theirs and time.monotonic() < begun + TIMEOUT:
            self.allow("serializable")
            time.sleep(0.05)
            ours = self.outcome(client, name, fields)
        if getattr(theirs, "grantedTTL", 0) and 0 < abs(getattr(ours, "TTL", 0) - theirs.TTL) < TIMEOUT:
            self.allow("remaining TTL")
            ours.TTL = theirs.TTL
        if isinstance(ours, tuple) and isinstance(theirs, tuple) and theirs[1] == NO_LEASE:
            if name == "Put" and ours[:2] == NO_KEY and fields.get("ignore_value") and self.theirs.get(fields["key"]) is None:
                self.allow("two faults")
                ours = theirs
            elif name in ("Lock", "Campaign") and ours[:2] == (5, NO_LEASE):
                self.allow("code of a lock's error")
                ours = theirs
        self.agree(ours, theirs, (name, fields))
        if isinstance(theirs, tuple):
            self.counts["errors"] += 1
        else:
            self.requests.revision = max(self.requests.revision, theirs.header.revision)
            if name == "Compact":
                self.requests.compacted = fields["revision"]
                self.counts["compactions"] += 1
        return theirs

    def next_response(self, streams, request):
        theirs, ours = (self.normalized(stream.next()) for stream in streams)
        if theirs.events or theirs.compact_revision:
            self.allow("batches of events")
            ours.header.revision = theirs.header.revision
        self.agree(ours, theirs, request)
        return theirs

    def open_watcher(self, fields):
        if fields.get("start_revision") == self.requests.compacted > 0:
            self.allow("watch at the compaction revision")
            fields["start_revision"] += 1
        streams = [client.stream("Watch", create_request=fields) for client in (self.theirs, self.random.choice(self.ours))]
        self.counts["watchers"] += 1
        if not self.next_response(streams, fields).canceled:
            if not 0 < fields.get("start_revision", 0) < self.requests.compacted:
                return self.watchers.append((fields, streams))
            assert self.next_response(streams, fields).compact_revision
        for stream in streams:
            stream.close()

    def catch_up(self, fields, streams):
        """Compares a watcher's events up to a change that it must see."""
        key = fields["key"] or b"\0"
        while self.call("Put", key=key).header.revision < fields.get("start_revision", 0):
            pass
        if fields.get("filters") == ["NOPUT"]:
            self.call("DeleteRange", key=key)
        theirs, ours = (self.events(stream, fields.get("watch_id", 0), stream is streams[1]) for stream in streams)
        for pair in zip(ours + [None], theirs + [None]):
            self.agree(*pair, fields)
        self.counts["events"] += len(ours)

    def events(self, stream, watch_id, must_be_whole):
        self.allow("batches of events")
        found, is_fragment = [], False
        while not found or found[-1].kv.mod_revision < self.requests.revision:
            response = stream.next()
            assert response.events and response.watch_id == watch_id, response
            assert response.header.revision >= response.events[-1].kv.mod_revision, response.header
            if must_be_whole and found and not is_fragment:
                assert response.events[0].kv.mod_revision > found[-1].kv.mod_revision, "a revision is divided"
            found += response.events
            is_fragment = response.fragment
        return found

    def close_watcher(self):
        fields, streams = self.watchers.pop(0)
        self.catch_up(fields, streams)
        for stream in streams:
            stream.close()

    def avoid_exceptions(self, name, fields):
        deleted_from = []
        for kind, each in operations(fields) if name == "Txn" else [(name, fields)]:
            if kind == "request_delete_range" and each.get("range_end") == b"\0":
                deleted_from.append(each["key"])
            if each.keys() & {"ignore_value", "ignore_lease"} and any(key <= each["key"] for key in deleted_from):
                self.allow("keeping a deleted value")
                each.update(ignore_value=False, ignore_lease=False)
            if each.get("sort_target") and each.get("range_end"):
                self.allow("ties in sorting")
                each["key"], each["range_end"] = self.random.choice([(b"\0", b"k"), (b"k0", b"k8"), (b"k2", b"\0")])

    def step(self):
        name, fields = self.requests.next()
        self.avoid_exceptions(name, fields)
        if name == "Compact":
            # Whether compaction overtakes a watcher would depend on timing.
            for watcher in self.watchers:
                self.catch_up(*watcher)
        if name == "Watch":
            self.open_watcher(fields["create_request"])
        else:
            self.call(name, **fields)
        if len(self.watchers) > 3:
            self.close_watcher()
        self.counts["operations"] += 1

    def finish(self):
        while self.watchers:
            self.close_watcher()
        self.call("Range", **EVERYTHING)
        return ", ".join("%d %s" % (count, name) for name, count in self.counts.most_common())


def servers(site, count):
    return site.reference(1, "--unsafe-no-fsync")[0], site.cluster(1 if site.is_self_test else count)


def play(site, comparison):
    for _ in range(site.size(1200, 50_000)):
        comparison.step()
    summary = comparison.finish()
    assert len(+comparison.counts) == 5, "something never happened: " + summary
    return summary + site.size("", "".join("\n  %s (%d times): %s" % (name, count, EXCEPTIONS[name]) for name, count in comparison.exceptions.items()))


def test_over_grpc(site):
    etcd, members = servers(site, 3)
    print(play(site, Comparison(site, etcd.grpc(), [node.grpc() for node in members])))


@slow
def test_over_json(site):
    site.random.seed(site.random.random())
    etcd, members = servers(site, 3)
    ours = [node.json() for node in members]
    ours[0].spelling = {"use_integers_for_enums": True, "always_print_fields_with_no_presence": True}
    print(play(site, Comparison(site, etcd.json(), ours)))


def limits(comparison):
    call = comparison.call
    puts = lambda count, name=b"p": [{"request_put": {"key": name + b"%d" % number}} for number in range(count)]
    for count in 126, 127, 128, 129:
        call("Txn", success=puts(count), failure=puts(count))
        call("Txn", compare=[{"key": b"p"}] * count)
        call("Txn", failure=[{"request_txn": {"success": puts(count)}}])
    call("Txn", success=[{}])
    for size in 1_500_000, 1_600_000:
        for number in range(2):
            call("Put", key=b"large%d" % number, value=b"x" * size, prev_kv=True)
    call("Range", **EVERYTHING)
    call("Txn", success=[{"request_range": EVERYTHING | {"limit": 2}}, {"request_range": EVERYTHING | {"limit": 1, "sort_order": "DESCEND"}}])
    call("DeleteRange", prev_kv=True, **EVERYTHING)
    for number in -2 ** 63, -1, 2 ** 63 - 1:
        for name in "revision", "limit", "min_mod_revision", "max_create_revision":
            call("Put", key=b"p")
            call("Range", key=b"p", **{name: number})
        call("Compact", revision=number)
    for lease, seconds in enumerate([-2 ** 63, -1, 0, 1, 2, 3, 2 ** 63 - 1], 100):
        call("LeaseGrant", ID=lease, TTL=seconds)
    for name in "LeaseRevoke", "LeaseTimeToLive", "LeaseKeepAlive":
        call(name, ID=0)
    call("Authenticate", name="root", password="none")
    call("Alarm")


def shared_stream(comparison):
    """Several watchers on one stream: their ids, and cancellations."""
    streams = [client.stream("Watch") for client in (comparison.theirs, comparison.ours[0])]
    create = lambda key, **fields: {"create_request": {"key": key, **fields}}
    cancel = lambda number: {"cancel_request": {"watch_id": number}}
    for *ignored, request in ([create(b"w0")], [create(b"w1", watch_id=1)], [create(b"w2")], [create(b"w", watch_id=2)], [{}, cancel(9), cancel(1)],
                              [create(b"w", range_end=b"w")], [cancel(1), create(b"w3")], [create(b"w4", watch_id=1)], [{"progress_request": {}}]):
        for stream in streams:
            for each in *ignored, request:
                stream.send(**each)
        comparison.next_response(streams, request)
    comparison.call("Put", key=b"w1")
    for key in b"w0", b"w2", b"w3", b"w4":
        comparison.call("Put", key=key)
        comparison.next_response(streams, key)


def locks_and_elections(comparison):
    call = comparison.call
    call("LeaseGrant", ID=0xabc, TTL=TTL)
    call("Lock", name=b"lock", lease=0xdead)
    call("Lock", name=b"lock", lease=0xabc)
    key = call("Lock", name=b"lock", lease=0xabc).key
    call("Leader", name=b"vote")
    leader = call("Campaign", name=b"vote", lease=0xabc, value=b"1").leader
    call("Campaign", name=b"vote", lease=0xabc, value=b"2")
    for _ in range(2):
        call("Proclaim", leader=leader, value=b"3")
        call("Leader", name=b"vote")
        call("Range", **EVERYTHING)
        call("Resign", leader=leader)
        call("Unlock", key=key)
    call("Proclaim")
    call("Resign")


def spellings(theirs, ours):
    """JSON as people write it. The texts of syntax errors are the parser's, and are not compared."""
    def outcome(client, path, body):
        status, text = client.request("POST", path, body)
        found = json.loads(text)
        return status, found["code"] if status != 200 else found | {"header": found["header"]["revision"]}
    for path, body in [("/v3beta/kv/put", '{"key": "YQ==", "value": "/+8=", "lease": 0, "unknown": [{}]}'), ("/v3/kv/range", ""),
                       ("/v3/kv/range", '{"key": "YQ==", "limit": 1, "sort_order": 2, "rangeEnd": "AA==", "keys_only": null}'),
                       ("/v3/kv/range", '{"key": "not base64"}'), ("/v3/kv/range", "{"), ("/v3/kv/range", '{"key": "YQ==", "limit": "x"}'),
                       ("/v3/kv/lease/timetolive", '{"ID": 77}'), ("/v3/kv/lease/revoke", '{"ID": "77"}'), ("/v3/kv/lease/leases", "")]:
        assert outcome(ours, path, body) == outcome(theirs, path, body), path + " " + body


def test_edges(site):
    etcd, (node,) = servers(site, 1)
    spellings(etcd.json(), node.json())
    comparison = Comparison(site, etcd.grpc(), [node.grpc()])
    for part in shared_stream, locks_and_elections, limits:
        part(comparison)
