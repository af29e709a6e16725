"""The load: `skein verify` for histories, and rings of keys for the features that it does not use."""

import json
import os
import random
import subprocess

from Tests.System.etcd.client import Refused
from Tests.System.harness import GONE, TOOL
from Tests.System.search.support import pairs
from .cluster import Refusal
from .journal import TIMEOUT, eventually

# What a fault may cause. The numbers are gRPC's DeadlineExceeded and Unavailable.
OUTAGE_ERRORS = "CLUSTERDOWN", "UNCERTAIN", "TRYAGAIN", "LOADING", 4, 14
COLORS = "red", "green", "blue"


class Ring:
    """The only writer of `size` keys, which it visits in turn, `pause` seconds apart. It reads each before it overwrites or deletes
    it, so every acknowledged write is checked, a lap later. A write is repeated until it is acknowledged, and a lap takes minutes,
    much longer than a failed attempt can stay in flight. So `model` is exact."""

    def __init__(self, cluster, journal):
        self.cluster, self.journal, self.model, self.turn = cluster, journal, {}, 0
        self.client = self.only_node = None

    def connect(self, node):
        return self.cluster.session(node, "shop")

    def disconnect(self):
        if self.client:
            self.client.close()
        self.client = None

    def retry(self, function, *arguments):
        def attempt():
            try:
                self.client = self.client or self.connect(self.only_node or random.choice(self.cluster.serving))
                return [function(self.client, *arguments)]
            except GONE as error:
                self.disconnect()
                self.note(error)
                raise
        return eventually(attempt, "a request for %s succeeds" % self.name)[0]

    def note(self, error):
        code = error.code if isinstance(error, Refused) else str(error).split()[0] if isinstance(error, Refusal) else None
        self.journal.count("retry " + str(code or "disconnected"))
        if code and code not in OUTAGE_ERRORS:
            self.journal.fail("unexpected error", "%s: %s" % (self.name, error))

    def compare(self, number):
        found, expected = self.retry(self.read, number), self.model.get(number)
        self.journal.count("checked " + self.name)
        if found != expected:
            self.journal.fail("wrong " + self.name, "%s%s is %.100r instead of %.100r" % (
                self.key(number), " in the restored node" if self.only_node else "", found, expected))

    def step(self):
        number, value = self.turn % self.size, None if random.random() < 0.1 else self.value()
        self.compare(number)
        self.retry(self.write, number, value)
        self.model[number] = value
        self.turn += 1
        if random.random() < self.pause / 30:
            self.disconnect()

    def fill(self):
        for _ in range(self.size):
            self.step()

    def compare_all(self, only_node=None):
        self.disconnect()
        self.only_node = only_node
        for number in range(self.size):
            self.compare(number)


class ColdValues(Ring):
    """Half as much again as `maxmemory`."""

    name, size, pause = "cold values", 1700, 0.2

    def fill(self):
        # RocksDB's block cache and write buffers take 100 MB of writes to fill up, which would look like a leak for an hour.
        for _ in range(8):
            super().fill()

    def key(self, number):
        return "cold:%d" % number

    def value(self):
        return b"%d:" % self.turn + random.randbytes(random.randrange(16000))

    def read(self, client, number):
        return client("GET", self.key(number))

    def write(self, client, number, value):
        client("SET", self.key(number), value) if value else client("DEL", self.key(number))


class Documents(Ring):
    """Subclasses have a `kind`, which names their index and begins their keys."""

    size, pause = 300, 0.7

    def key(self, number):
        return "%s:%d" % (self.kind, number)

    def value(self):
        return {"color": random.choice(COLORS), "price": random.randrange(1000), "text": "turn%d %s" % (self.turn, "filler " * 40)}

    def fill(self):
        schema = [word for name, kind in (("color", "TAG"), ("price", "NUMERIC"), ("text", "TEXT"))
                  for word in (self.path + name, "AS", name, kind)]
        eventually(lambda: self.kind.encode() in self.cluster.call("FT._LIST") or self.cluster.call(
            "FT.CREATE", self.kind, "ON", self.kind, "PREFIX", 1, self.kind + ":", "SCHEMA", *schema), "there is an index")
        super().fill()

    def query(self, text, matches):
        total, *keys = self.retry(lambda client: client("FT.SEARCH", self.kind, text, "NOCONTENT", "LIMIT", 0, 2 * self.size))
        found = sorted(key.decode() for key in keys)
        expected = sorted(self.key(number) for number, value in self.model.items() if value and matches(value))
        self.journal.count("checked queries of " + self.name)
        if (total, found) != (len(expected), expected):
            self.journal.fail("wrong query of " + self.name, "%s has %d results instead of %d, and differs in %.300s" % (
                text, total, len(expected), set(found) ^ set(expected)))

    def step(self):
        super().step()
        color, price, turn = random.choice(COLORS), random.randrange(1000), self.turn - 1
        if turn % 10 == 0:
            self.query("@color:{%s} @price:[%d +inf]" % (color, price), lambda value: value["color"] == color and value["price"] >= price)
        elif turn % 10 == 5:
            self.query("turn%d" % turn, lambda value: value["text"].startswith("turn%d " % turn))

    def compare_all(self, only_node=None):
        super().compare_all(only_node)
        self.query("filler", lambda value: True)


class Hashes(Documents):
    name, kind, path = "hashes", "hash", ""

    def read(self, client, number):
        fields = pairs([item.decode() for item in client("HGETALL", self.key(number))])
        return fields | {"price": int(fields.get("price", -1))} if fields else None

    def write(self, client, number, value):
        client("HSET", self.key(number), *sum(value.items(), ())) if value else client("DEL", self.key(number))


class JSONDocuments(Documents):
    name, kind, path = "JSON documents", "json", "$."

    def read(self, client, number):
        return json.loads(client("JSON.GET", self.key(number)) or "null")

    def write(self, client, number, value):
        client("JSON.SET", self.key(number), "$", json.dumps(value)) if value else client("DEL", self.key(number))


class Tenant(Ring):
    size, pause = 200, 1

    def __init__(self, cluster, journal, tenant):
        super().__init__(cluster, journal)
        self.tenant, self.name = tenant, "keys of the etcd tenant " + tenant

    def connect(self, node):
        return self.cluster.etcd(node, self.tenant)

    def key(self, number):
        return "/soak/%d" % number

    def value(self):
        return b"%d:" % self.turn + random.randbytes(random.randrange(1000))

    def read(self, client, number):
        return client.get(self.key(number))

    def write(self, client, number, value):
        client.put(self.key(number), value) if value else client.delete(self.key(number))


def verify(cluster, journal):
    """One run of `skein verify`. Its report is kept unless it found nothing."""
    page = cluster.site.path("verify-%d.html" % journal.seconds())
    hosts = ",".join("127.0.0.1:%d" % node.tls for node in cluster.serving)
    done = subprocess.run([TOOL, "verify", "-h", hosts, "--cacert", cluster.production.authority.file, "--user", "verify",
                           "--duration", "60", "--clients", "2", "--rate", "50", "-o", "json", "--report", page],
                          env=os.environ | {"SKEIN_PASSWORD": cluster.password}, capture_output=True, text=True, timeout=2 * TIMEOUT)
    if done.returncode == 0:
        os.remove(page)
        result = json.loads(done.stdout)
        journal.count("histories without an anomaly")
        journal.count("commands in them", sum(workload["replied"] for workload in result["workloads"]))
        journal.count("outages in the histories", len(result["outages"]))
    elif done.returncode == 2:
        journal.count("inconclusive histories")
        journal.say("skein verify is inconclusive: %.600s" % done.stdout.strip())
    else:
        journal.fail("anomaly" if done.returncode == 1 else "crash",
                     "skein verify has ended with %d; see %s\n%.3000s\n%s" % (done.returncode, page, done.stdout, done.stderr[-1500:]))

    # An outage can keep it from deleting its keys, and the data must stay bounded.
    def is_clean():
        keys = cluster.call("KEYS", "skein:verify:*")
        return not keys or not cluster.call("DEL", *keys)
    eventually(is_clean, "the keys of skein verify are gone")
