"""Random requests over few keys and leases, so that they meet each other. Some are invalid."""

KEYS = [b"\0", b"a", b"a\0", b"a/", b"a/1", b"a/2", b"a0", b"b", b"b/\r\n", b"b\xff", b"c*", "é".encode(), "e\u0301".encode(), b"\xff",
        b"\xff\xff", b"long" * 80, *(b"k%d" % number for number in range(14))]
LEASES = 1, 2, 3, 255, -7, 2 ** 53 + 1, 2 ** 63 - 1
TTL = 100_000  # seconds: no lease expires during a run


class Requests:
    """The caller keeps `revision` and `compacted` up to date."""

    def __init__(self, random):
        self.random, self.revision, self.compacted = random, 1, 0

    def chance(self, percent):
        return self.random.random() * 100 < percent

    def flags(self, **percents):
        return {name: True for name, percent in percents.items() if self.chance(percent)}

    def key(self):
        return b"" if self.chance(0.3) else self.random.choice(KEYS)

    def value(self):
        if self.chance(0.3):
            # Larger than the replies that a group keeps for retries.
            return self.random.randbytes(70_000)
        return self.random.choice([b"", b"1", b"2", b"10", b"\xff", self.random.randbytes(20)])

    def span(self, percent):
        """A range with this chance, and otherwise one key."""
        if not self.chance(percent):
            return {"key": self.key()}
        key, end = sorted([self.key(), self.key()], reverse=self.chance(5))
        return {"key": key, "range_end": b"\0" if self.chance(20) else end}

    def some_revision(self):
        around = self.random.choice([self.compacted, self.revision, self.revision - 5, *[self.random.randint(self.compacted, self.revision)] * 3])
        return max(0, around + self.random.randint(-1, 1))

    def range(self):
        fields = self.span(70) | self.flags(keys_only=15, count_only=10)
        if self.chance(35):
            fields["revision"] = self.some_revision()
        if self.chance(40):
            fields["limit"] = self.random.choice([-1, 1, 1, 2, 3, 10, 2 ** 40])
        if self.chance(25):
            fields.update(sort_order=self.random.randrange(3), sort_target=self.random.randrange(5))
        bounds = self.flags(min_mod_revision=4, max_mod_revision=4, min_create_revision=4, max_create_revision=4)
        return fields | {name: self.some_revision() for name in bounds}

    def put(self):
        fields = {"key": self.key()} | self.flags(prev_kv=40, ignore_value=5, ignore_lease=5)
        if self.chance(10 if "ignore_value" in fields else 100):
            fields["value"] = self.value()
        if self.chance(20):
            fields["lease"] = self.random.choice(LEASES)
        return fields

    def delete(self):
        return self.span(15) | self.flags(prev_kv=50)

    def comparison(self):
        target, name, operand = self.random.choice([
            ("VERSION", "version", self.random.randint(-1, 3)), ("CREATE", "create_revision", self.some_revision() * self.chance(70)),
            ("MOD", "mod_revision", self.some_revision() * self.chance(80)), ("VALUE", "value", self.value()),
            ("LEASE", "lease", self.random.choice(LEASES) * self.chance(60))])
        return self.span(20) | {"target": self.random.randrange(5) if self.chance(3) else target, "result": self.random.randrange(4), name: operand}

    def transaction(self, depth=0, is_read=False):
        kinds = [("request_range", self.range)] * 2
        if not is_read:
            kinds += [("request_put", self.put)] * 3 + [("request_delete_range", self.delete)]
        if depth < 4:
            kinds.append(("request_txn", lambda: self.transaction(depth + 1, is_read)))
        branch = lambda: [{name: make()} for name, make in self.random.choices(kinds, k=self.random.randrange(5))]
        return {"compare": [self.comparison() for _ in range(self.random.randrange(3))], "success": branch(), "failure": branch()}

    def watcher(self):
        fields = self.span(70) | self.flags(prev_kv=50, fragment=10)
        if self.chance(50):
            fields["start_revision"] = self.some_revision() + 3 * self.chance(20)
        if self.chance(30):
            fields["filters"] = [self.random.choice(["NOPUT", "NODELETE"])]
        if self.chance(20):
            fields["watch_id"] = self.random.randrange(1000)
        return fields

    def next(self):
        """A method's name and its request."""
        lease = {"ID": self.random.choice(LEASES)}
        table = [
            (22, "Put", self.put), (22, "Range", lambda: self.range() | self.flags(serializable=5)), (5, "DeleteRange", self.delete),
            (35, "Txn", lambda: self.transaction(is_read=self.chance(15))), (2, "Watch", lambda: {"create_request": self.watcher()}),
            (0.7, "Compact", lambda: {"revision": max(1, self.some_revision())} | self.flags(physical=30)),
            (5, "LeaseGrant", lambda: lease | {"TTL": self.random.choice([TTL, TTL, 2 * TTL, 9_000_000_000, 9_000_000_001])}),
            (1, "LeaseRevoke", lease.copy), (2, "LeaseKeepAlive", lease.copy), (1, "LeaseLeases", dict),
            (3, "LeaseTimeToLive", lambda: lease | self.flags(keys=70))]
        (_, name, make), = self.random.choices(table, [row[0] for row in table])
        return name, make()
