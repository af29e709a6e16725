"""It causes the faults that it says, touches only its own keys, and leaves nothing behind."""

import glob
import os
import signal
import time

from ..harness import TOOL, nodes, run, wait
from ..harness.marks import slow, with_references
from .support import Verification, anomalies, replied, verify


def local_nodes(site):
    return run("pgrep", "-f", "skein-server %s/" % site.dir, code=None).split()


def faults(result):
    return [event["text"] for event in result["events"]]


def test_local_cluster(site):
    # The user's own cluster must stay out of it.
    running = Verification(site, "--local", "-d", 600, env=["SKEIN_URL=rediss://user:secret@127.0.0.1:1"])
    for text in "transfer the leadership", "merge groups", "resume n", "restart n1, n2, n3":
        running.wait_for(text)
    wait(lambda: any("restart n%d\n" % n in running.output() for n in (1, 2, 3)), "one node was killed", 90)
    running.process.send_signal(signal.SIGTERM)
    result = running.result(0)
    assert len(replied(result)) == 4 and min(replied(result).values()) > 50 and result["outages"], result
    # Faults may leave a few histories undecided. More than a tenth would have failed the run.
    warnings = [text for text in result["warnings"] if "too many unknown outcomes" not in text]
    assert [warnings, local_nodes(site), glob.glob(site.path("skein-verify-*"))] == [[], [], []]
    assert "class=outage" in running.html() and "<polyline" in running.html()
    print("%d commands, %d outages" % (sum(replied(result).values()), len(result["outages"])))


def test_local_nodes_end_with_it(site):
    running = Verification(site, "--local")
    running.wait_for("verifying Skein")
    assert local_nodes(site)
    running.kill()
    wait(lambda: not local_nodes(site), "the nodes have ended")


@slow
def test_faults_are_undone(site):
    skein = site.skein(3, "initial-groups 2", "auto-merge no")
    running = Verification(site, "-p", skein.base, "--faults", "-d", 600)
    running.wait_for("transfer the leadership")
    running.wait_for("split group")
    running.process.send_signal(signal.SIGINT)
    result = running.result(0)
    assert [result["warnings"], len(site.client(skein.base)("SKEIN.GROUPS"))] == [[], 2], faults(result)


@slow
def test_faults_without_the_first_node(site):
    skein = site.skein(3)
    running = Verification(site, "-p", skein.base, "--faults", "-d", 600)
    running.prefix()
    skein.kill(1)
    earlier = len(running.output())
    wait(lambda: "transfer the leadership" in running.output()[earlier:], "it causes a fault through another node", 60)


def test_only_its_prefix_also_when_interrupted(site):
    """As the user of docs/operating/verify.md, who may touch no other key, while a node is killed."""
    skein = site.skein(3, "initial-groups 4")
    client = site.client(skein.base)
    others = [b"skein:verify:other:register:0", b"register:0", b"queue:0"]
    client.many([["SET", key, "mine"] for key in others])
    assert client("ACL SETUSER verify on >secret ~skein:verify:* +@all -@dangerous -@admin") == "OK"
    hosts = ",".join("127.0.0.1:%d" % port for port in skein.ports)
    running = Verification(site, "-h", hosts, "--user", "verify", "-d", 600, env=["SKEIN_PASSWORD=secret"])
    wait(lambda: client("DBSIZE") > 30, "it has keys")
    skein.kill(3)
    time.sleep(2)
    running.process.send_signal(signal.SIGINT)
    result = running.result(0)
    assert any(text.startswith("127.0.0.1:%d fails" % skein.ports[2]) for text in faults(result)), result
    assert [sorted(client("KEYS *")), client("MGET", *others), result["warnings"]] == [sorted(others), [b"mine"] * 3, []]


def test_half_a_transfer_is_no_anomaly(site):
    """Redis does not roll back a script that meets a missing permission, and without MULTI it runs each command by itself."""
    redis = site.redis("redis7")
    client = site.client(redis.port)
    for rule in "-incr", "-incr", "-@transaction", "-@transaction":
        assert client("ACL SETUSER user on nopass ~* +@all") == "OK"
        running = Verification(site, "-p", redis.port, "--user", "user", "-c", 16, "-d", 600)
        wait(lambda: client("KEYS *payer*"), "it transfers")
        # After the pause, all clients' commands run at once. Otherwise the run might end before anybody has read the half.
        client.many([["ACL", "SETUSER", "user", rule], ["CLIENT", "PAUSE", 200]])
        assert running.result(2)["anomalies"] == [], rule


def test_a_missing_permission_hides_no_anomaly(site):
    redis = site.redis("redis7")
    client = site.client(redis.port)
    running = Verification(site, "-p", redis.port, "-d", 600)
    prefix = running.prefix()
    client.many([["DECR", "%spayer:%d" % (prefix, number)] for number in range(10)])
    wait(lambda: client("EXISTS", prefix + "payee:20"), "it has left those accounts behind")
    assert client("ACL SETUSER default -incr") == "OK"
    assert ("impossible reply", "transfers") in anomalies(running.result(1))


@with_references("redis7", "valkey9")
def test_a_denied_command_is_refused(site, reference):
    server = site.redis(reference)
    assert site.client(server.port)("ACL SETUSER default -set") == "OK"
    result = verify(site, "-p", server.port, "-d", 600, code=2)
    register = result["workloads"][0]
    assert register["refused"] > 0 and register["unknown"] == 0, result
    assert "The user needs ~skein:verify:* " in result["obstacles"][0], result


def test_refused_writes_prove_nothing(site):
    skein = site.skein(1)
    client = site.client(skein.base)
    assert client.many([["SET", "large", "x" * 3_000_000], ["CONFIG", "SET", "maxmemory", "1mb"]]) == ["OK", "OK"]
    wait(lambda: client("SET small x").startswith("OOM"), "the memory is full")
    obstacle, = verify(site, "-p", skein.base, "-d", 2, code=2)["obstacles"]
    assert "SET" in obstacle and "OOM" in obstacle and "GET" not in obstacle, obstacle


@slow
def test_unchecked_histories_prove_nothing(site):
    """Pops and pushes without replies leave too many orders to try."""
    redis = site.redis("redis7")
    client = site.client(redis.port)

    def attempt():
        running = Verification(site, "-p", redis.port, "-c", 16, "-d", 1, "--rate", 1200)
        while running.process.poll() is None and "once more" not in running.output():
            client("CLIENT KILL TYPE normal")
            time.sleep(0.05)
        result = running.result(None)
        return result["workloads"][2]["unchecked"] > 1 and result
    result = wait(attempt, "two histories were too hard", 120)
    assert result["verdict"] == "inconclusive" and any("histories of queue" in text for text in result["obstacles"]), result


def test_the_report_may_be_a_link(site):
    os.symlink("target.html", site.path("link.html"))
    verify(site, "-p", site.redis("redis7").port, "-d", 1, "--report", site.path("link.html"))
    assert os.path.islink(site.path("link.html")) and os.path.getsize(site.path("target.html")) > 0


def test_mistakes(site):
    skein, redis = site.skein(1), site.redis("redis7")
    client = site.client(skein.base)
    assert client("ACL SETUSER plain on nopass ~* +@all -@scripting") == "OK"
    result = verify(site, "-p", skein.base, "--user", "plain", "-d", 600, code=2)
    assert result["verdict"] == "inconclusive" and "NOPERM" in result["obstacles"][0] and not result["anomalies"], result
    assert client("DBSIZE") == 0
    assert client("ACL SETUSER plain +@all -@admin") == "OK"
    running = Verification(site, "-p", skein.base, "--user", "plain", "--faults", "-d", 600)
    running.wait_for("a fault has failed")
    running.process.send_signal(signal.SIGINT)
    assert "cause a fault" in running.result(2)["obstacles"][0]
    replica = site.redis("redis7", "--replicaof", "127.0.0.1", str(redis.port))
    for arguments, text in [
        (["-p", nodes.free_port()], "cannot connect"), (["-p", replica.port], "takes no writes: READONLY"),
        (["-p", redis.port, "--faults"], "only with Skein"), (["-p", redis.port, "--sentinel", "main"], "knows no primary main"),
        (["-p", skein.base, "--report", site.path("no/report.html")], "cannot write the report"),
    ]:
        error = verify(site, *arguments, code=2)["error"]
        assert text in error, error
    for arguments in ["--local", "-p", 1], ["-d", 86_400], ["--clients", 0]:
        run(TOOL, "verify", *arguments, code=64)
