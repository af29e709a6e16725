"""Patroni with two PostgreSQL servers, set up by docs/using/etcd.md."""

import contextlib
import glob
import os
import signal
import sys
import time

import psycopg2
import yaml

from ..harness import nodes, run, wait
from ..harness.marks import slow
from .support import leader, tenant_group
from .test_manual import Manual

PROGRAMS = os.path.dirname(sys.executable)
# Seconds. Patroni allows no shorter TTL. It demotes a primary that cannot renew its lease within the retry timeout.
TTL, RETRY_TIMEOUT = 20, 9


class Database:
    def __init__(self, site, name, printed):
        self.name, self.port, self.dir = name, nodes.free_base_port(2), site.path(name)
        addresses = lambda port: dict.fromkeys(["listen", "connect_address"], "127.0.0.1:%d" % port)
        self.file = site.file(name + ".yml", yaml.safe_dump(printed | {
            "name": name, "restapi": addresses(self.port + 1), "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {"ttl": TTL, "loop_wait": 2, "retry_timeout": RETRY_TIMEOUT}, "initdb": ["no-sync", {"locale": "C"}]},
            "postgresql": addresses(self.port) | {
                "data_dir": self.dir, "bin_dir": max(glob.glob("/usr/lib/postgresql/*/bin")), "pgpass": self.dir + ".pgpass",
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                "parameters": {"unix_socket_directories": "", "fsync": "off", "shared_buffers": "16MB"}}}))
        # PostgreSQL refuses to run as root. In a user namespace it has another name, and can still read the checkout.
        disguise = ["unshare", "--map-user=65534", "--map-group=65534"] if os.getuid() == 0 else []
        self.process = site.spawn(name, *disguise, os.path.join(PROGRAMS, "patroni"), self.file)
        site.cleanup.callback(self.kill)

    def kill(self):
        """Patroni first, so that it cannot give up its lease."""
        self.process.kill()
        self.process.wait()
        path = os.path.join(self.dir, "postmaster.pid")
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(path) as file:
            os.kill(abs(int(file.readline())), signal.SIGQUIT)
            wait(lambda: not os.path.exists(path), "PostgreSQL has ended")

    def query(self, text):
        """The first value of the result, or None after an error or without rows."""
        with contextlib.suppress(psycopg2.Error), contextlib.closing(psycopg2.connect(host="127.0.0.1", port=self.port, user="postgres")) as link:
            link.autocommit = True
            cursor = link.cursor()
            cursor.execute(text)
            return (cursor.fetchone() or [None])[0]

    def expect(self, text, what):
        wait(lambda: self.query(text) or time.sleep(0.3), "%s %s" % (self.name, what), 120)

    def write(self, number):
        self.expect("CREATE TABLE IF NOT EXISTS t (n int); INSERT INTO t VALUES (%d) RETURNING n" % number, "is the primary")

    def receive(self, number):
        self.expect("SELECT pg_is_in_recovery() FROM t WHERE n = %d" % number, "is a replica")


@slow
def test_switchover_and_failover(site):
    manual = Manual(site)
    members = manual.secured_cluster("patroni")
    commands, configuration = manual.blocks("Patroni")
    printed = yaml.safe_load(manual.localized(configuration))
    if site.is_self_test:
        printed["etcd3"].update(zip(("cert", "key"), members[0].certificate))
    else:
        manual.shell(commands)
    first = Database(site, "first", printed)
    first.write(1)
    second = Database(site, "second", printed)
    second.receive(1)

    lock = lambda: members[0].grpc().contents(key=b"/service/%s/leader" % printed["scope"].encode(), range_end=b"")
    before = lock(), first.query("SELECT pg_postmaster_start_time()")
    assert all(before), before
    # In the long form each node is killed as the leader, and so is the one that Patroni talks to.
    for victim in site.size([leader(members)], members):
        transfer = lambda: victim.client(*manual.login)("SKEIN.TRANSFER", tenant_group(victim, "default", *manual.login), victim.name)
        wait(lambda: leader(members) is victim or transfer() == b"+OK", victim.name + " leads")
        victim.kill()
        deadline = time.monotonic() + site.size(RETRY_TIMEOUT + 3, TTL + 10)
        while time.monotonic() < deadline:
            assert first.query("INSERT INTO t VALUES (2) RETURNING n") == 2, "a write to the primary"
            time.sleep(0.5)
        victim.restart()
    assert (lock(), first.query("SELECT pg_postmaster_start_time()")) == before
    assert "demot" not in first.process.output().lower(), first.process.output()

    run(os.path.join(PROGRAMS, "patronictl"), "-c", first.file, "switchover", "--leader", "first", "--candidate", "second", "--force")
    second.write(3)
    first.receive(3)
    second.kill()
    begun = time.monotonic()
    first.write(4)
    assert first.query("SELECT count(DISTINCT n) FROM t") == 4
    print("PostgreSQL failed over after %.0f s, with a TTL of %d s" % (time.monotonic() - begun, TTL))
