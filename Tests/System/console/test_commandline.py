"""The subcommands of `skein` that use keys or show load, and what all of them have in common."""

import fcntl
import json
import os
import select
import struct
import subprocess
import termios

from ..harness import TOOL, nodes, run, wait


def skein(port, *words, code=0, stdin=b""):
    """Returns the standard output."""
    done = subprocess.run([TOOL, *map(str, words), *(["-p", str(port)] if port else [])], input=stdin, capture_output=True, timeout=120)
    assert done.returncode == code and (code not in (1, 64) or done.stderr.strip()), (words, done)
    return done.stdout


class Terminal:
    def __init__(self, site, *words):
        self.end, other = os.openpty()
        site.cleanup.callback(os.close, self.end)
        fcntl.ioctl(other, termios.TIOCSWINSZ, struct.pack("4H", 30, 100, 0, 0))
        self.process = nodes.spawn(site.cleanup, TOOL, *map(str, words), stdin=other, stdout=other, stderr=other, env={"TERM": "xterm"})
        site.cleanup.callback(os.close, other)
        self.output = b""

    def see(self, text):
        def is_shown():
            while select.select([self.end], [], [], 0)[0]:
                self.output += os.read(self.end, 65536)
            return text in self.output
        wait(is_shown, "the terminal shows %r" % text, seconds=60)


def test_keys(site):
    cluster = site.skein(1, "initial-groups 4")
    port, client, binary = cluster.base, site.client(cluster.base), bytes(range(256))
    assert skein(port, "set", "a:bin", stdin=binary) == b"OK\n"
    assert skein(port, "get", "a:bin") == binary
    skein(port, "set", "a:bin", "x", "--if-absent", code=3)
    skein(port, "set", "-n", 2, "--ttl", 50, "other", "é")
    assert json.loads(skein(port, "get", "other", "-n", 2, "-o", "json")) == {"type": "string", "value": "é"}
    assert json.loads(skein(port, "get", "other", "-o", "json", code=3)) == {"error": "there is no key other"}
    client.many([["HSET", "a:hash", "f", "\x1b[2J"], ["ZADD", "a:zset", 1, "m"], ["XADD", "a:stream", "1-1", "f", "v"],
                 *[["SET", "n:%04d" % number, 1] for number in range(2500)]])
    assert [skein(port, "get", "a:" + key) for key in ("hash", "zset", "stream")] == [b"f\t\\x1b[2J\n", b"m\t1\n", b"1-1\tf\tv\n"]
    client.many([["JSON.SET", "document", "$", r'{"a": "\n"}'], ["BF.ADD", "filter", "a"]])
    assert skein(port, "get", "document") == rb'{"a":"\n"}'
    assert b"Bloom filter" in skein(port, "get", "filter", "-o", "json", code=1)
    assert skein(port, "list", "n:").split() == [b"n:%04d" % number for number in range(2500)]
    assert skein(port, "list", "--limit", 2, "-o", "json") == b'{"key":"a:bin"}\n{"key":"a:hash"}\n'
    assert skein(port, "del", "a:bin", "a:hash", "none") == b"2\n"

    unordered = site.skein(1, "ordered-index no").base
    site.client(unordered)("MSET a* 1 ab 2")
    assert skein(unordered, "list", "a*") == b"a*\n"

    digest = client("DEBUG DIGEST")
    for words in (["set", "k", "v", "--ttl", 0], ["set", "k", "v", "--if-absent", "--if-present"], ["get"], ["del"], ["get", "k", "-n", 16],
                  ["list", "--limit", 0], ["watch", "--limit", 0], ["top", "--interval", "nan"], ["bench", "-c", 0], ["bench", "--reads", 101],
                  ["bench", "-d", "inf"], ["status", "-o", "yaml"], ["node", "drain", "n1", "--wait", 1 << 62], ["node", "add", "x"]):
        skein(port, *words, code=64)
    assert json.loads(skein(port, "get", "-o", "json", code=64))["error"]
    skein(port, "set", "\udcff", "v", code=64)
    for words in ["watch", "--after", "x"], ["node", "drain", "n7"], ["group", "split", 9], ["config", "set", "maxclients", "x"]:
        assert json.loads(skein(port, *words, "-o", "json", code=1))["error"], words
    assert client("DEBUG DIGEST") == digest


def test_watch(site):
    """It goes on at the next address when its node dies."""
    cluster = site.skein(3, "initial-groups 2")
    watcher, client = site.tool("watch", "w:", "--limit", 6, "--host", ",".join("127.0.0.1:%d" % port for port in cluster.ports)), site.client(cluster.ports[2])
    watcher.wait_for("watching")
    client.many([["INCR", "w:n"]] * 3)
    watcher.wait_for("w:n\t3")
    cluster.kill(1)
    client.many([["INCR", "w:n"]] * 3)
    assert watcher.process.wait(60) == 0
    assert [line for line in watcher.output().splitlines() if "\t" in line] == ["incrby\tw:n\t%d" % number for number in range(1, 7)]


def test_reports(site):
    cluster = site.skein(3, "initial-groups 2")
    port, folder = cluster.base, site.path("backups")
    result = json.loads(skein(port, "bench", "-d", 2, "-c", 4, "--keys", 5, "-o", "json"))
    assert sum(bar["count"] for bar in result["histogram"]) == result["get"]["count"] + result["set"]["count"]
    assert result["errors"] == 0 and 0 < result["all"]["p50"] <= result["all"]["p99"] <= result["all"]["max"], result
    for words in ["status"], ["top"], ["node", "list"], ["group", "list"], ["balance"], ["config", "diff"], ["config", "get", "zone"], ["backup", folder]:
        assert json.loads(skein(port, *words, "-o", "json")), words
        assert b"\x1b" not in skein(port, *words), words
    assert b" n1,n2,n3 " in skein(port, "group", "list")
    assert [backup["keys"] for backup in json.loads(skein(None, "backup", "list", folder, "-o", "json"))["backups"]] == [5, 5]
    assert json.loads(skein(None, "backup", "verify", folder, "-o", "json"))["backups"][0]["problems"] == []
    with open(site.path("new.conf"), "w") as file:
        file.write("dir %s\n" % site.path("restored"))
    Terminal(site, "restore", folder, "--config", site.path("new.conf")).see(b" % restoring")
    wait(lambda: "sound" in run(TOOL, "check", site.path("restored"), "-o", "json", code=None), "it is restored")

    top, bench = Terminal(site, "top", "-p", port), Terminal(site, "bench", "-d", 5, "-c", 1, "--keys", 1, "-p", port)
    for text in b"\x1b[32mHEALTHY", b"skein:bench:0":
        top.see(text)
    for text in b"[###", "█".encode():
        bench.see(text)
    cluster.kill(3)
    top.see(b"DEGRADED")
    os.write(top.end, b"q")
    top.see(b"\x1b[?1049l")
    assert top.process.wait(20) == 0
    assert termios.tcgetattr(top.end)[3] & termios.ECHO
