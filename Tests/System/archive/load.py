"""Writes from which any restored state can be judged, and changes of the groups beneath them."""

import bisect
import collections
import itertools
import random
import threading
import time
import traceback

from ..harness import GONE, same, wait
from ..harness.resp import Client, Error, call, is_error
from ..resizing.load import ACCOUNTS, RoamingClient, balances

PAUSE_SECONDS = 0.01
# A cut's time is in whole milliseconds, and is read once per turn of the event loop.
CLOCK_SECONDS = 0.005


class Stopped(Exception):
    pass


class Teller(RoamingClient):
    """Gives up when the load stops, since all nodes may be gone."""

    def __init__(self, load):
        super().__init__(load.cluster)
        self.stopping = load.stopping

    def close(self):
        super().close()
        if self.stopping.is_set():
            raise Stopped


class Load:
    """One client sets count:0, count:1 and so on, each through the next node. The keys fall into all groups, and nothing but
    this client orders them. Others transfer between accounts, and store a receipt in the same transaction. An error reply is
    a failure."""

    def __init__(self, cluster, tellers=2):
        self.cluster, self.stopping, self.failures = cluster, threading.Event(), []
        self.sent, self.acknowledged, self.receipts = [], [], {}
        self.threads = [threading.Thread(target=self.guard, args=[role]) for role in [self.count] + [self.transfer] * tellers]
        for thread in self.threads:
            thread.start()
        cluster.cleanup.callback(self.stop)

    def guard(self, role):
        try:
            role()
        except Stopped:
            pass
        except Exception:
            self.failures.append(time.strftime("%T ") + traceback.format_exc())

    def count(self):
        clients = {}
        for turn in itertools.count():
            if self.stopping.wait(PAUSE_SECONDS * (turn % 4 == 0)):
                return
            serving, number = list(self.cluster.serving.items()), len(self.acknowledged)
            node, life = serving[turn % len(serving)]
            if len(self.sent) == number:
                self.sent.append(time.time())
            try:
                if (node, life) not in clients:
                    clients[node, life] = Client(node.port)
                same(clients[node, life]("SET", "count:%d" % number, number), "OK")
                self.acknowledged.append(time.time())
            except GONE:
                if node.kills == life:
                    raise

    def transfer(self):
        client = Teller(self)
        while not self.stopping.wait(PAUSE_SECONDS):
            (payer, payee), amount = random.sample(ACCOUNTS, 2), random.randrange(1, 100)
            receipt = "receipt %s %s %d %x" % (payer, payee, amount, random.getrandbits(64))
            client.once(["DECRBY", payer, amount], ["INCRBY", payee, amount], ["SET", receipt, ""])
            self.receipts[receipt] = time.time()

    def run_for(self, seconds):
        count = len(self.acknowledged)
        time.sleep(seconds)
        wait(lambda: self.failures or len(self.acknowledged) > count, "the count goes on")
        assert not self.failures, "\n".join(self.failures)

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def finish(self):
        self.stop()
        assert not self.failures, "\n".join(self.failures)
        assert self.acknowledged and (self.receipts or len(self.threads) == 1), "the clients got nothing done"

    def judge(self, client, cut_time=None):
        """Checks for a count without gaps, and for whole transfers. Given the cut's time, also that the state has all that was
        acknowledged before, and nothing that was sent after. Returns the length of the count."""
        numbers = counted(client)
        same(sorted(set(range(len(numbers))) - numbers), [], "gaps in the count")
        receipts, expected = {key.decode() for key in client("KEYS", "receipt *")}, collections.Counter()
        for _, payer, payee, amount, _ in map(str.split, receipts):
            expected.update({payer: -int(amount), payee: int(amount)})
        same(balances(client), [expected[account] for account in ACCOUNTS], "the accounts, by the receipts")
        complete_until = self.sent[len(numbers) - 1] if numbers else 0
        if cut_time:
            least, most = bisect.bisect(self.acknowledged, cut_time - CLOCK_SECONDS), bisect.bisect(self.sent, cut_time + CLOCK_SECONDS)
            assert least <= len(numbers) <= most, "the cut at %.3f counts to %d, not %d to %d" % (cut_time, len(numbers), least, most)
            complete_until = max(complete_until, cut_time - CLOCK_SECONDS)
        same([name for name, moment in list(self.receipts.items()) if moment < complete_until and name not in receipts], [], "lost transfers")
        return len(numbers)

    def seconds_lost(self, count, moment):
        """The age at `moment` of the oldest acknowledged write that a count of this length lacks."""
        return max(0, moment - self.acknowledged[count]) if count < len(self.acknowledged) else 0

    def judge_restores(self, site, moments):
        """Returns by how many seconds the worst restore fell short of its time."""
        worst = 0
        for number, moment in enumerate(moments):
            with site.restored(moment, *["--groups", 3] * (number % 5 == 4)) as (client, cut_time):
                assert cut_time <= moment, (cut_time, moment)
                worst = max(worst, self.seconds_lost(self.judge(client, cut_time), moment))
        return worst

    def random_times(self, count):
        return [random.uniform(self.sent[0], self.acknowledged[-1]) for _ in range(count)]


def counted(client):
    return {int(key[6:]) for key in client("KEYS", "count:*")}


def regroup(cluster, command, meanwhile=lambda: None):
    """Has a random group split, or merged with its neighbor, and waits until the result serves."""
    def begin():
        groups = sorted(cluster.groups(), key=lambda group: int(group["first-slot"]))
        chosen = random.choice(list(itertools.pairwise(groups)))[:2 if command == "SKEIN.MERGE" else 1]
        numbers = [group["number"] for group in chosen]
        reply = call(cluster.port, command, *numbers)
        return not is_error(reply) and (numbers if command == "SKEIN.MERGE" else [*numbers, reply[1:]])

    def has_taken_effect():
        if len(cluster.groups()) != count:
            return True
        # A leader change loses the request. With these arguments it cannot take effect twice.
        call(cluster.port, command, *arguments)
        time.sleep(0.1)
    count = len(cluster.groups())
    arguments = wait(begin, command + " is accepted", 60)
    meanwhile()
    wait(has_taken_effect, command + " has taken effect", 60)


def overrun_the_log(client, megabytes, between=lambda: None):
    """Writes incompressible values to the same 1 MB of keys."""
    for _ in range(megabytes):
        same(set(client.many([["SET", "bulk:%d" % number, random.randbytes(1 << 17)] for number in range(8)])), {"OK"})
        between()


def add_other_state(client):
    """What a cluster holds besides plain keys."""
    replies = client.many([
        ["ACL", "SETUSER", "shop", "on", ">secret", "~cart:*", "+get"], ["CONFIG", "SET", "maxmemory-policy", "volatile-ttl"],
        ["FUNCTION", "LOAD", "#!lua name=shop\nredis.register_function('price', function() return 42 end)"],
        ["SKEIN.ETCD", "WRITE", "k8s", 0, 1, 0, "PUT", "/pods/a", "running", 0, ""],
        ["SELECT", 3], ["SET", "expiring", "x", "PXAT", 2**42], ["SELECT", 0]])
    same([reply for reply in replies if isinstance(reply, Error)], [])


def check_other_state(site, port):
    client = site.client(port)
    same([client("FCALL price 0"), client("CONFIG GET maxmemory-policy")[1], client("CONFIG GET archive-url")[1]], [42, b"volatile-ttl", b""])
    reply = client("SKEIN.ETCD", "READ", "k8s", 0, 1, 0, "RANGE", "/pods/a", "", 0, 0, "")
    assert "[b'/pods/a', b'running'," in str(reply), reply
    assert reply[0] > 10**9, "lost revisions would be issued again: %s" % reply
    same([client("SELECT 3"), client("PEXPIRETIME expiring")], ["OK", 2**42])
    same([client("AUTH shop secret"), client("GET cart:0"), client("GET other")[:6]], ["OK", None, "NOPERM"])
