"""It finds real anomalies, and none where there are none."""

import json
import os
import signal
import time

from ..harness import nodes, resp, run, wait
from ..harness.marks import slow, with_references
from ..harness.site import PRIVATE_NETWORK
from .support import Verification, anomalies, commands, replied, verify


@with_references("redis7", "valkey9", slow=["valkey9"])
def test_none_on_one_server(site, reference):
    server = site.redis(reference)
    result = verify(site, "-p", server.port, "-d", 2)
    assert [list(replied(result)), result["warnings"], site.client(server.port)("DBSIZE")] == [["register", "transfers", "queue"], [], 0]
    assert all(replied(result).values()), result


def regions(site):
    """Three nodes with 20 ms between them. Without a delay, followers are rarely behind."""
    skein = nodes.Skein(3, "--regions", "--round-trip", 20, parent=site.dir)
    site.cleanup.callback(skein.stop, keep_files=True)
    return skein, ",".join("127.0.0.1:%d" % port for port in skein.ports)


@slow
def test_none_while_the_leader_is_cut_off(site):
    skein, hosts = regions(site)
    running = Verification(site, "-h", hosts, "-d", 8)
    running.wait_for("verifying Skein")
    time.sleep(1)
    skein.control("cut", "abc"[skein.leader() - 1])
    time.sleep(4)
    skein.control("heal")
    result = running.result(0)
    assert result["outages"] and all(replied(result).values()), result


def test_stale_reads_with_eventual(site):
    _, hosts = regions(site)
    running = Verification(site, "-h", hosts, "-d", 6, "--consistency", "eventual")
    found = anomalies(running.result(1))
    assert {kind for kind, _ in found} == {"stale read"}
    steps = commands(found["stale read", "register"])
    assert 2 <= len(steps) <= 8 and any(step.startswith("GET") for step in steps), steps
    assert all(step in running.html() for step in steps)
    print("; ".join(steps))


@slow
def test_lost_writes_of_sentinel(site):
    """Runs `partition` in a network namespace, where it may drop packets."""
    found = anomalies(json.loads(site.in_child(PRIVATE_NETWORK, partition)))
    assert {("lost write", "register"), ("lost write", "transfers")} <= set(found), list(found)
    steps = commands(found["lost write", "register"])
    assert len(steps) <= 4, steps
    print("%d registers; %s" % (found["lost write", "register"]["count"], "; ".join(steps)))


def partition(site):
    """Cuts the primary off from its replica and the Sentinels, but not from the clients."""
    source = "127.0.0.9"
    primary = site.redis("redis7", "--protected-mode", "no")
    replica = site.redis("redis7", "--protected-mode", "no", "--bind-source-addr", source, "--replicaof", "127.0.0.1", str(primary.port), "--replica-announce-ip", "127.0.0.1")
    wait(lambda: site.client(replica.port).info("replication")["master_link_status"] == "up", "the replica follows")
    port = nodes.free_port()
    with open(site.path("sentinel.conf"), "w") as file:
        file.write("port %d\nbind-source-addr %s\nlogfile %s\nsentinel monitor main 127.0.0.1 %d 1\nsentinel down-after-milliseconds main 2000\n"
                   % (port, source, site.path("sentinel.log"), primary.port))
    nodes.spawn(site.cleanup, "redis-server", site.path("sentinel.conf"), "--sentinel")
    nodes.wait_until_answering(port)
    sentinel = site.client(port)
    wait(lambda: b"ok" in sum(sentinel("SENTINEL replicas main"), []), "the Sentinel knows the replica")

    running = Verification(site, "-p", port, "--sentinel", "main", "-d", 600)
    running.wait_for("verifying Redis")
    time.sleep(1)
    run("nft", "add table ip cut; add chain ip cut in { type filter hook input priority 0; }; "
        "add rule ip cut in ip saddr %s tcp dport %d drop; add rule ip cut in ip daddr %s tcp sport %d drop" % ((source, primary.port) * 2))
    wait(lambda: int(sentinel("SENTINEL get-master-addr-by-name main")[1]) == replica.port, "the replica is promoted", 60)
    time.sleep(1)
    running.process.send_signal(signal.SIGINT)
    print(json.dumps(running.result(1)))


def test_a_flush_is_no_silent_pass(site):
    """Somebody else deletes its keys."""
    skein = site.skein(1)
    running = Verification(site, "-p", skein.base, "-d", 3)
    client = site.client(skein.base)
    wait(lambda: client("DBSIZE") > 20, "it has keys")
    assert client("FLUSHALL") == "OK"
    assert ("lost write", "transfers") in anomalies(running.result(1))


def test_corrupt_values_do_not_crash_it(site):
    redis = site.redis("redis7")
    client = site.client(redis.port)
    running = Verification(site, "-p", redis.port, "-d", 600)
    prefix = running.prefix()
    client.many([["RPUSH", prefix + "queue:3", -1], ["SET", prefix + "payee:4", -2**63]])
    wait(lambda: client("EXISTS", prefix + "payer:12"), "it has used that account")
    # A queue serves 50 calls. Its clients may all block for a second, so the accounts say nothing about it.
    wait(lambda: int(resp.info(redis.port, "commandstats")["cmdstat_rpush"].split(",")[0].removeprefix("calls=")) > 4 * 50,
         "it has used that queue", 60)
    running.process.send_signal(signal.SIGINT)
    assert {("impossible reply", "queue"), ("impossible reply", "transfers")} <= set(anomalies(running.result(1)))
    assert client("DBSIZE") == 0


def test_crash_of_a_local_node(site):
    running = Verification(site, "--local", "-d", 2)
    running.wait_for("verifying Skein")
    os.kill(int(run("pgrep", "-f", r"^\S*skein-server %s/.*/n2.conf" % site.dir)), signal.SIGABRT)
    result = running.result(1)
    assert len(result["crashes"]) == 1 and result["crashes"][0].startswith("n2 exited unexpectedly"), result
    kept, = [line.split()[-1] for line in result["warnings"] if "are kept" in line]
    assert os.path.exists(kept + "/n2.log")
