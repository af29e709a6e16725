"""The commands with which operators inspect and control nodes."""

import re
import signal
import subprocess
import time
import urllib.request

from ..harness import nodes, run, wait
from ..harness.marks import slow
from ..harness.resp import Error, encoded


def phases(client, name):
    entry = next(entry for entry in client("SLOWLOG GET -1 WITHPHASES") if entry[3][0] == name)
    times = dict(zip(entry[6][::2], entry[6][1::2]))
    assert abs(sum(times.values()) - entry[2]) <= 4, entry
    return times


@slow
def test_slow_log(site):
    skein = site.skein(3, "election-timeout 3000", "latency-monitor-threshold 100")
    leader = skein.leader()
    client, followers = site.client(skein.ports[leader - 1]), [node for node in (1, 2, 3) if node != leader]
    client.many([["CLIENT", "SETNAME", "me"], ["SADD", "large", *range(200000)], ["SLOWLOG", "RESET"]])
    assert client("COMMANDLOG GET 1 LARGE-REQUEST")[0][3][-1] == b"... (199971 more arguments)"

    client("SUNIONSTORE copy large large")
    assert phases(client, b"SUNIONSTORE")[b"apply"] > 2000
    client("SMEMBERS large")
    assert client("COMMANDLOG GET 1 LARGE-REPLY")[0][3] == [b"SMEMBERS", b"large"]

    for node in followers:
        skein.send_signal(node, signal.SIGSTOP)
    client.connection.send(encoded("SET", "k", "x" * 200))
    time.sleep(0.5)
    for node in followers:
        skein.send_signal(node, signal.SIGCONT)
    assert client.reply() == "OK"
    times = phases(client, b"SET")
    assert times[b"replication"] + times[b"sync"] > 300_000, times
    entry = next(entry for entry in client("SLOWLOG GET") if entry[3][0] == b"SET")
    assert [len(entry), entry[3][2][128:], entry[5]] == [6, b"... (72 more bytes)", b"me"]
    assert b"command" in [event[0] for event in client("LATENCY LATEST")] and client("LATENCY HISTORY command")
    assert b"#" in client("LATENCY GRAPH command") and b"SLOWLOG" in client("LATENCY DOCTOR")
    assert client("LATENCY HISTOGRAM set")[1][:2] == [b"calls", 1]

    client.many([["CONFIG", "SET", "slowlog-log-slower-than", 0], ["SLOWLOG", "RESET"], ["GET", "k"], ["AUTH", "secret"]])
    assert [entry[3] for entry in client("SLOWLOG GET")] == [[b"AUTH", b"(redacted)"], [b"GET", b"k"], [b"SLOWLOG", b"RESET"]]


def test_pause_save_and_stop(site):
    skein = site.skein(3)
    leader = skein.leader()
    admin, writer = site.client(skein.ports[leader - 1]), site.client(skein.ports[leader - 1])
    admin("CLIENT PAUSE 60000 WRITE")
    writer.connection.send(encoded("SET", "k", 1))
    time.sleep(0.3)
    assert admin("GET k") is None
    admin("CLIENT UNPAUSE")
    assert [writer.reply(), writer("WAITAOF 1 2 0")] == ["OK", [1, 2]]
    begun = time.monotonic()
    assert admin.many([["CLIENT", "PAUSE", 300], ["GET", "k"]]) == ["OK", b"1"]
    assert time.monotonic() - begun >= 0.29

    assert admin("SAVE") == "OK"
    assert admin.info("persistence")["rdb_bgsave_in_progress"] == "0"
    wait(lambda: any("snapshot" in line and line.startswith("n%d " % leader) for line in skein.log()), "the snapshot is logged")
    assert admin("FAILOVER") == "OK"
    wait(lambda: skein.leader() not in (None, leader), "another node leads")
    assert admin.connection.raw(encoded("SHUTDOWN"), quiet=10) == b" [closed]"
    wait(lambda: any("stopped reason=shutdown" in line for line in skein.log()), "the node has stopped")


def test_paused_workers(site):
    """A worker that gives up during the pause takes no job, also behind more input than a waiting client is usually allowed."""
    for count, groups in (1, 1), (3, 16):
        port = site.skein(count, "initial-groups %d" % groups).base
        admin, patient, *workers = [site.client(port) for _ in range(5)]
        admin.many([["RPUSH", "jobs", *range(10)], ["CLIENT", "PAUSE", 600000, "WRITE"]])
        pop = encoded("LPOP", "jobs")
        for worker, request in zip([patient, *workers], [pop, pop, encoded("LMPOP", 2, "other", "jobs", "LEFT"), pop * 200_000]):
            worker.connection.send(request)
        wait(lambda: admin.info("clients")["blocked_clients"] == "4", "the paused clients count as blocked")
        assert admin("CLIENT LIST").count(b"flags=b") == 4
        for worker in workers:
            worker.connection.close()
        wait(lambda: admin.info("clients")["blocked_clients"] == "1", "the workers are gone")
        admin("CLIENT UNPAUSE")
        assert [patient.reply(), admin("LLEN jobs"), admin.info("clients")["blocked_clients"]] == [b"0", 9, "0"]


def test_debug_and_cluster(site):
    port = nodes.free_port()
    one, four = site.client(site.skein(1).base), site.client(site.skein(1, "initial-groups 4", "redirect-port %d" % port).base)
    assert one("DEBUG DIGEST") == "0" * 40
    for client in one, four:
        client.many([["SET", "key:7", "mine"], ["DEBUG", "POPULATE", 5000], ["HSET", "h", "a", 1, "b", 2]])
    assert [four("DBSIZE"), four("GET key:7"), four("GET key:4999")] == [5001, b"mine", b"value:4999"]
    assert one("DEBUG DIGEST") == four("DEBUG DIGEST")
    one("HSET h b 3")
    assert one("DEBUG DIGEST") != four("DEBUG DIGEST") and one("DEBUG DIGEST-VALUE h") != four("DEBUG DIGEST-VALUE h")
    assert "encoding:listpack" in four("DEBUG OBJECT h") and four("DEBUG OBJECT missing") == "ERR no such key"
    assert one.many([["MULTI"], ["DEBUG", "RELOAD"], ["EXEC"]])[-1] == ["OK"]

    one.many([["FLUSHALL"], ["DEBUG", "SET-ACTIVE-EXPIRE", 0], ["SET", "k", 1, "PX", 10]])
    time.sleep(0.3)
    assert [one("GET k"), one("DBSIZE")] == [None, 1]
    one("DEBUG SET-ACTIVE-EXPIRE 1")
    wait(lambda: one("DBSIZE") == 0, "the key is removed")

    master = site.client(port)
    assert len(master("CLUSTER MYSHARDID")) == 40
    assert sum(row[1][1] for row in master("CLUSTER SLOT-STATS SLOTSRANGE 0 16383")) == 5001
    slot, (_, keys) = master("CLUSTER SLOT-STATS ORDERBY key-count LIMIT 1")[0]
    assert master("CLUSTER", "COUNTKEYSINSLOT", slot) == keys


def test_documentation(site):
    client = site.client(site.skein(1).base)
    names = {name for name in client("COMMAND LIST") if not name.endswith(b"|help")}
    documented = {name for name in names if b"Explains the subcommands." not in client("COMMAND", "DOCS", name)[1][:2]}
    assert names - documented == set()
    shown = run("redis-cli", "-p", client.port, "HELP", "SET")
    assert re.search(r"key value \[NX\|XX\|IFEQ expected\|IFNE unexpected\|IFDEQ digest\|IFDNE digest\] \[GET\] \[EX seconds\|", shown), shown
    assert not any(isinstance(client(command), Error) for command in ["LOLWUT", "MODULE LIST", "BGREWRITEAOF", "CLIENT CAPA redirect"])


def test_prometheus_exporter(site):
    skein, port = site.skein(1), nodes.free_port()
    site.client(skein.base).many([["SET", "k", 1], ["DEBUG", "SLEEP", "0.02"]])
    with open(site.path("exporter.log"), "w") as log:
        nodes.spawn(site.cleanup, "prometheus-redis-exporter", "-redis.addr", "redis://127.0.0.1:%d" % skein.base, "-check-keys", "k",
                    "-web.listen-address", "127.0.0.1:%d" % port, stdout=log, stderr=subprocess.STDOUT)
    text = wait(lambda: urllib.request.urlopen("http://127.0.0.1:%d/metrics" % port).read().decode(), "the exporter replies")
    for line in "redis_up 1", 'redis_exporter_last_scrape_error{err=""} 0', "redis_slowlog_length [1-9]", "redis_latency_percentiles_usec":
        assert re.search("^" + line, text, re.M), line
    with open(site.path("exporter.log")) as log:
        assert [line for line in log if "level=error" in line] == []
