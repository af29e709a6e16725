"""An application whose every effect is known: transfers between accounts, counters, and a job queue.

Its clients use all nodes. If a client's node is killed, it repeats the request at another one, so writes use SKEIN.ONCE.
Nothing else is retried: an error reply, a missing reply, or a connection that a living node closes is a failure."""

import collections
import random
import threading
import time
import traceback

from ..harness import GONE, same, wait
from ..harness.history import History
from ..harness.resp import Client, Error

SCRIPT = b"redis.call('DECRBY', KEYS[1], ARGV[2]) return redis.call('INCRBY', ARGV[1], ARGV[2])"
ACCOUNTS = ["account:%d" % number for number in range(40)]
PAUSE_SECONDS = 0.04
# A group is not split if that would part the keys of more than one command in 32. So plain writes accompany such commands.
CACHE_WRITES = 64
PIPELINE_MAX = 16


class RoamingClient:
    def __init__(self, cluster):
        self.cluster, self.node, self.life, self.client = cluster, None, None, None
        self.session, self.number, self.repeats, self.longest = None, 0, 0, 0

    def close(self):
        if self.client:
            self.client.connection.close()
        self.client = self.node = None

    def many(self, commands):
        """Returns the last reply."""
        begun = time.monotonic()
        while True:
            try:
                # Moving on now and then brings clients to the nodes that have joined or restarted.
                if self.node not in self.cluster.serving or random.random() < 0.02:
                    self.close()
                    self.node, self.life = random.choice(list(self.cluster.serving.items()))
                    self.client = Client(self.node.port)
                replies = self.client.many(commands)
                break
            except GONE as error:
                assert self.node.kills != self.life, "%.300s at %s: %r" % (commands, self.node.name, error)
                self.repeats += 1
                self.close()
        self.longest = max(self.longest, time.monotonic() - begun)
        parts = replies + (replies[-1] if isinstance(replies[-1], list) else [])
        errors = {part for part in parts if isinstance(part, Error)}
        assert not errors, "%.300s at %s: %s" % (commands, self.node.name, errors)
        return replies[-1]

    def __call__(self, *words):
        return self.many([words])

    def fill_cache(self):
        for _ in range(CACHE_WRITES // PIPELINE_MAX):
            self.many([["SET", "cache:%d" % random.randrange(1000), "x"] for _ in range(PIPELINE_MAX)])

    def once(self, *commands):
        """Executes a command, or several as a transaction, exactly once."""
        self.session = self.session or self("SKEIN.SESSION", "OPEN")
        self.number += 1
        prefix = "SKEIN.ONCE", self.session, self.number
        return self(*prefix, *commands[0]) if len(commands) == 1 else self.many([["MULTI"], *commands, [*prefix, "EXEC"]])


class Load:
    """Runs from its creation until `finish`, or until the `ExitStack` closes."""

    def __init__(self, cleanup, cluster):
        self.history, self.counts, self.transfers, self.failures = History(), collections.Counter(), [], []
        self.jobs, self.done, self.unannounced = 0, [], collections.Counter()
        self.is_producing, self.stopping = True, threading.Event()
        roles = [self.transfer, self.count, self.read, self.work] * 2 + [self.audit, self.produce]
        self.clients = [RoamingClient(cluster) for _ in roles]
        self.threads = [threading.Thread(target=self.repeat, args=(role, number)) for number, role in enumerate(roles)]
        for thread in self.threads:
            thread.start()
        cleanup.callback(self.stop)

    def repeat(self, role, number):
        try:
            while not self.stopping.wait(PAUSE_SECONDS) and (self.is_producing or role == self.work):
                role(self.clients[number], number)
        except Exception:
            self.failures.append(time.strftime("%T ") + traceback.format_exc())
        finally:
            self.clients[number].close()

    def transfer(self, client, _):
        client.fill_cache()
        (payer, payee), amount = random.sample(ACCOUNTS, 2), random.randrange(1, 100)
        client.once(*random.choice([[["EVAL", SCRIPT, 1, payer, payee, amount]], [["DECRBY", payer, amount], ["INCRBY", payee, amount]]]))
        self.transfers += [(payer, -amount), (payee, amount)]

    def audit(self, client, _):
        client.fill_cache()
        same(sum(balances(client)), 0, "the sum of all accounts")

    def count(self, client, number):
        key = self.history.latest = b"count:%d:%d" % (number, random.randrange(40))
        begun = time.monotonic()
        self.counts[key] += 1
        same(client.once(["INCR", key]), self.counts[key], key)
        self.history.wrote(key, self.counts[key], begun, time.monotonic())

    def read(self, client, _):
        key, begun = self.history.latest, time.monotonic()
        self.history.read(key, int(client("GET", key) or 0), begun, time.monotonic())

    def produce(self, client, _):
        # A short queue keeps the workers blocked for much of the time.
        if self.jobs - len(self.done) < 2:
            client.once(["LPUSH", "jobs", self.jobs])
            self.jobs += 1

    def work(self, client, number):
        client.fill_cache()
        # One worker's list is always in the queue's group, and the other's only by chance.
        own = "{jobs}:taken" if number < 4 else "taken"
        announced = client("BLMOVE", "jobs", own, "RIGHT", "LEFT", 0.5)
        taken = client("LRANGE", own, 0, -1)
        assert announced in [None, *taken], "job %s was delivered, but not moved" % announced
        self.unannounced[number] += len(taken) - (announced is not None)
        assert self.unannounced[number] <= client.repeats, "of the jobs %s, one was moved without a reply" % taken
        for job in taken:
            same(client.once(["LREM", own, 0, job], ["SADD", "done", job]), [1, 1], "job %s" % job)
            self.done.append(int(job))

    def check(self):
        assert not self.failures, "\n".join(self.failures)

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def finish(self):
        """Lets the workers empty the queue, checks everything, and returns a summary."""
        self.is_producing = False
        self.threads[-1].join()
        wait(lambda: self.failures or len(self.done) >= self.jobs, "all %d jobs are done" % self.jobs)
        self.stop()
        self.check()
        assert self.jobs and self.transfers and self.counts, "the clients got nothing done"
        same(list(self.history.violations()), [], "violations of linearizability")
        same(sorted(self.done), list(range(self.jobs)), "the jobs that were done")
        self.compare(self.clients[0])
        self.clients[0].close()
        return "%d transfers, %d jobs, %d operations on counters; %d requests repeated after a kill; longest wait %.1f s" % (
            len(self.transfers) / 2, self.jobs, len(self.history.operations), sum(client.repeats for client in self.clients),
            max(client.longest for client in self.clients))

    def compare(self, client):
        """Checks that the client's cluster holds exactly what was acknowledged."""
        same(balances(client), [sum(amount for name, amount in self.transfers if name == account) for account in ACCOUNTS], "the accounts")
        same([int(value or 0) for value in client("MGET", *self.counts)], list(self.counts.values()), "the counters")
        same([client("SCARD", "done"), client("EXISTS", "jobs", "taken", "{jobs}:taken")], [self.jobs, 0], "jobs done and left")


def balances(client):
    return [int(value or 0) for value in client("MGET", *ACCOUNTS)]
