"""Many groups and many clients: waiting workers, long transactions, pipelines and failovers."""

import binascii
import contextlib
import itertools
import os
import random
import re
import resource
import signal
import sys
import time

import pytest

from .harness import GONE, nodes, parallel, repeating, wait
from .harness.loading import Clients, load, settle, strings
from .harness.marks import alone, slow
from .harness.resp import Client, Error, call, encoded, info, table
from .harness.site import Background
from .resizing.load import SCRIPT

BRPOP_SECONDS = 2
STEPS = 1000
DECLARED = "for _, key in ipairs(KEYS) do redis.call('get', key) redis.call('del', key) end return #KEYS"
GENERATED = "for n = 0, ARGV[1] - 1 do redis.call('get', 'long:' .. n) redis.call('del', 'long:' .. n) end return tonumber(ARGV[1])"


@pytest.fixture
def sharded(site):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    cluster = site.skein(3, "initial-groups 16", "auto-split no")
    settle(cluster.base, 3, 3)
    return cluster


def keys_apart(port, prefix, count):
    """The first `count` of the keys PREFIX0, PREFIX1, ... that are all in different groups."""
    ends, found = [int(group["last-slot"]) for group in table(port, "SKEIN.GROUPS")], {}
    for number in itertools.count():
        key = b"%s%d" % (prefix, number)
        found.setdefault(min(end for end in ends if end >= binascii.crc_hqx(key, 0) % 16384), key)
        if len(found) == count:
            return list(found.values())


def leaders(port):
    return {int(group["leader"]) for group in table(port, "SKEIN.GROUPS")}


@slow
def test_waiting_workers_write_no_log_entry(sharded):
    def log_ends():
        text = b"".join(call(port, "INFO", "all") for port in sharded.ports)
        found = sorted(tuple(map(int, each)) for each in re.findall(rb"(?m)^raft_group([1-9]\d*):.*\bterm=(\d+),commit=(\d+)", text))
        return {group: (term, commit) for group, term, commit in found}

    # Consistency checks go on for a while after the start.
    before = None
    while before != (before := log_ends()):
        time.sleep(2)
    with Clients(sharded.ports, 1000, encoded("BRPOP", *keys_apart(sharded.base, b"q", 5), BRPOP_SECONDS), lines=5) as waiting:
        time.sleep(BRPOP_SECONDS + 0.5)
    assert waiting.replies and not waiting.errors
    # The load may make the balancer transfer a leadership, and a new leader logs entries of its own.
    assert {commit - before[group][1] for group, (term, commit) in log_ends().items() if term == before[group][0]} == {0}


@slow
@alone
def test_workers_get_each_job_once_on_a_busy_machine(site, sharded):
    queues, producer, pushed = keys_apart(sharded.base, b"q", 5), site.client(sharded.base), 0
    for _ in range(2 * os.cpu_count()):
        nodes.spawn(site.cleanup, sys.executable, "-c", "while True: pass")
    with Clients(sharded.ports, 400, encoded("BRPOP", *queues, BRPOP_SECONDS), lines=5) as working:
        def popped():
            return sorted(int(reply.split()[-1]) for reply in list(working.replies) if reply != b"*-1\r\n")

        end = time.monotonic() + 6
        while time.monotonic() < end:
            assert all(isinstance(reply, int) for reply in producer.many([["LPUSH", queue, job] for job, queue in enumerate(queues, pushed)]))
            pushed += len(queues)
        wait(lambda: len(popped()) >= pushed, "all jobs have arrived", 60)
    assert popped() == list(range(pushed)) and not working.errors


def test_long_transactions_and_scripts(site, sharded):
    client, (a, b), keys = site.client(sharded.base), keys_apart(sharded.base, b"pair", 2), ["long:%d" % number for number in range(STEPS)]
    assert client.many([["SET", a, 1], ["MULTI"], *[["COPY", a, b], ["INCR", b], ["UNLINK", b]] * STEPS, ["EXEC"]])[-1] == [1, 2, 1] * STEPS
    for script in [DECLARED, STEPS, *keys], [GENERATED, 0, STEPS]:
        assert set(client.many([["SET", key, 1] for key in keys])) == {"OK"}
        assert client.many([["EVAL", *script], ["EXISTS", *keys]]) == [STEPS, 0]


def test_each_get_of_a_pipeline_sees_its_set(site):
    for client, first in zip(itertools.cycle(map(site.client, site.skein(3).ports)), range(0, 15000, 100)):
        values = [b"%d" % number for number in range(first, first + 100)]
        assert client.many([words for value in values for words in (["SET", "pair", value], ["GET", "pair"])])[1::2] == values


@slow
@alone
def test_watch_on_untouched_keys_beside_heavy_writes(site):
    def commits(number):
        client, key = site.client(cluster.ports[number % 3]), "watched:%d" % number
        for count in range(1, 501):
            client("WATCH", key)
            time.sleep(0.02)
            assert client.many([["MULTI"], ["INCR", key], ["EXEC"]])[-1] == [count]

    cluster = site.skein(3)
    noise = Background(site, ["redis-benchmark", "-p", str(cluster.base), "-t", "set", "-P", "16", "-r", "1000000", "-l", "-q"])
    parallel(commits, range(20), threads=20)
    assert noise.process.poll() is None


def test_plain_transfers_keep_their_sum_through_kills(site):
    def transfer():
        with contextlib.suppress(*GONE):
            client, (payer, payee), amount = Client(random.choice(cluster.ports)), random.sample(accounts, 2), random.randrange(1, 100)
            client.many(random.choice([[["EVAL", SCRIPT, 1, payer, payee, amount]], [["MULTI"], ["DECRBY", payer, amount], ["INCRBY", payee, amount], ["EXEC"]]]))
            if not isinstance(balances := client("MGET", *accounts), Error):
                sums.append(sum(int(value or 0) for value in balances))

    cluster, accounts, sums = site.skein(5, "initial-groups 16"), ["account:%d" % number for number in range(100)], []
    with contextlib.ExitStack() as clients:
        for _ in range(10):
            clients.enter_context(repeating(transfer))
        for node in [1, 2, 3, 4, 5] * 2:
            time.sleep(random.uniform(1, 2))
            cluster.kill(node)
            time.sleep(1)
            cluster.start_node(node)
    assert set(sums) == {0} and site.client(cluster.base)("DBSIZE") > 50


@slow
@alone
def test_thousand_idle_groups_quiesce_and_fail_over(site):
    cluster = site.skein(3, "initial-groups 1000", "auto-merge no")
    wait(lambda: time.sleep(1) or all(info(port, "all")["raft_groups_active"] == "1" for port in cluster.ports), "all groups are quiescent", 150)
    cluster.kill(3)
    wait(lambda: leaders(cluster.base) <= {1, 2}, "the others have taken over", 60)
    cluster.start()
    wait(lambda: 0 not in leaders(cluster.ports[2]), "the node follows in all groups", 60)


@slow
def test_no_write_fails_when_the_leader_of_a_hundred_groups_dies(site):
    cluster = site.skein(3, "initial-groups 100", "auto-merge no")
    keys = keys_apart(cluster.base, b"k", 100)
    call(cluster.ports[2], "CONFIG", "SET", "leader-priority", 200)
    for group in range(1, 101):
        call(cluster.base, "SKEIN.TRANSFER", group, 3)
    wait(lambda: leaders(cluster.base) == {3}, "node 3 leads all groups", 60)
    cluster.send_signal(3, signal.SIGKILL)
    assert set(parallel(lambda key: call(cluster.base, "SET", key, 1), keys, threads=100)) == {b"+OK"}


@slow
def test_million_keys_are_listed_in_pages(site):
    port = site.skein(1, "ordered-index yes").base
    load(port, strings(0, 1_000_000))
    client, start, count = site.client(port), b"key:", 0
    while names := client("SKEIN.RANGE", start, "key;"):
        start, count = names[-1] + b"\0", count + len(names)
    assert count == 1_000_000
