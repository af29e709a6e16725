"""The directory and the processes of one test."""

import contextlib
import os
import secrets
import shutil
import ssl
import subprocess
import sys
import time
import unittest

from . import ROOT, SLOWDOWN, TOOL, nodes, run, wait
from .cluster import Node
from .nodes import references
from .resp import Client

# A prefix for `Site.in_child`: there a test may change the firewall and capture packets.
PRIVATE_NETWORK = "unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"
# The same for mounting file systems.
PRIVATE_MOUNTS = "unshare", "--map-root-user", "--mount", "--pid", "--kill-child", "--mount-proc"


class Site:
    """Whatever it starts ends when the `ExitStack` `cleanup` closes."""

    def __init__(self, directory, cleanup=None, is_long=False, seed=1):
        self.dir, self.cleanup, self.is_long, self.seed = directory, cleanup or contextlib.ExitStack(), is_long, seed

    def size(self, short, long):
        """The value for this form of the test."""
        return long if self.is_long else short

    def path(self, name):
        return os.path.join(self.dir, name)

    def file(self, name, text):
        """Replaces a file atomically, and returns its path."""
        with open(self.path(name + ".new"), "w", encoding="utf-8") as file:
            file.write(text)
        os.replace(file.name, self.path(name))
        return self.path(name)

    def secret(self, name="cluster.secret"):
        run(TOOL, "secret", "new", self.path(name))
        return self.path(name)

    def authority(self, name="ca"):
        return Authority(self.dir, name)

    def faulty_disks(self):
        """The environment for nodes whose syncs can be slowed down: see faulty_sync.c."""
        run("clang", "-shared", "-fPIC", "-o", self.path("disk.so"), os.path.join(os.path.dirname(__file__), "faulty_sync.c"))
        return os.environ | {"LD_PRELOAD": self.path("disk.so")}

    def node(self, name, *lines):
        """A node that has not started. Its log is small, so that it takes snapshots early."""
        return Node(self, name, *lines, defaults=["wal-max-size 16mb"])

    def members(self, count, *lines):
        """Nodes that found a cluster once they are started."""
        members = [self.node("n%d" % number, *lines) for number in range(1, count + 1)]
        for node in members:
            node.lines.append("initial-cluster " + ",".join("%s=127.0.0.1:%d" % (each.name, each.peer_port) for each in members))
        return members

    def cluster(self, count, *lines, tls=None):
        return [node.ready(tls) for node in [node.start() for node in self.members(count, *lines)]]

    def skein(self, count, *directives, binary=None):
        """A cluster that scripts/cluster runs. Takes each directive as a line of a configuration file."""
        cluster = nodes.Skein(count, *nodes.as_arguments(["enable-debug-command yes", *directives]), parent=self.dir, binary=binary)
        self.cleanup.callback(cluster.stop, keep_files=True)
        return cluster

    def redis(self, reference, *options, port=None):
        if not references()[reference]:
            raise unittest.SkipTest("micromamba could not install " + reference)
        server = nodes.Redis("--hz", "10", "--repl-diskless-sync-delay", "0", "--repl-backlog-size", "64mb", *options,
                             parent=self.dir, binary=references()[reference], port=port)
        self.cleanup.callback(server.stop)
        return server

    def client(self, port, resp=2):
        client = Client(port, resp)
        self.cleanup.callback(client.connection.close)
        return client

    def tool(self, *arguments):
        """Starts `skein` in the background."""
        return Background(self, [TOOL, *map(str, arguments)])

    def in_child(self, prefix, function, *arguments, seconds=600):
        """Calls `function(site, *arguments)` in a new Python process, which the command `prefix` starts. Returns its output."""
        code = "import %s as sites, %s as test\nwith (site := sites.Site(%r)).cleanup: test.%s(site, *%r)" % (
            __name__, function.__module__, self.dir, function.__name__, arguments)
        return run(*prefix, "env", "PYTHONPATH=" + ROOT, "SKEIN_SLOWDOWN=%s" % SLOWDOWN, sys.executable, "-B", "-c", code, seconds=seconds)


@contextlib.contextmanager
def temporary_site(parent=None, is_long=False):
    """A site for tools and benchmarks. Tests use the fixture `site`."""
    site = Site(nodes.new_directory("skein-", parent), is_long=is_long)
    with site.cleanup:
        site.cleanup.callback(shutil.rmtree, site.dir, ignore_errors=True)
        yield site


class Background:
    def __init__(self, site, command):
        self.log = site.path("tool-%d.log" % time.monotonic_ns())
        with open(self.log, "w") as file:
            self.process = nodes.spawn(site.cleanup, *command, stdin=subprocess.DEVNULL, stdout=file, stderr=file)

    def output(self):
        with open(self.log, errors="replace") as file:
            return file.read()

    def wait_for(self, text):
        wait(lambda: text in self.output() or self.process.poll() is not None, "skein says %r" % text, seconds=90)
        assert text in self.output(), self.output()

    def kill(self):
        self.process.kill()
        self.process.wait()


class Authority:
    """A CA. Its certificates are valid for localhost and 127.0.0.1."""

    KEY = "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"

    def __init__(self, directory, name):
        self.stem = os.path.join(directory, name)
        self.file = self.stem + ".crt"
        run("openssl", "req", "-x509", *self.KEY, "-subj", "/CN=" + name, "-keyout", self.stem + ".key", "-out", self.file,
            "-addext", "keyUsage=keyCertSign")

    def issue(self, name, expired=False, names="DNS:localhost,IP:127.0.0.1"):
        """Returns the paths of a new certificate with this common name, and of its key."""
        stem = "%s-%s-%s" % (self.stem, name, secrets.token_hex(4))
        run(*(["faketime", "-10 days"] if expired else []), "openssl", "req", "-x509", *self.KEY, "-subj", "/CN=" + name,
            "-CA", self.file, "-CAkey", self.stem + ".key", "-days", 5, "-keyout", stem + ".key", "-out", stem + ".crt",
            "-addext", "subjectAltName=" + names, "-addext", "basicConstraints=CA:FALSE")
        return stem + ".crt", stem + ".key"

    def context(self, *certificate):
        """For a client that trusts this CA."""
        context = ssl.create_default_context(cafile=self.file)
        if certificate:
            context.load_cert_chain(*certificate)
        return context

    def directives(self, prefix="tls", expired=False):
        certificate, key = self.issue("node", expired)
        return ["%s-cert-file %s" % (prefix, certificate), "%s-key-file %s" % (prefix, key),
                "%s-ca-cert-file %s" % (prefix, self.file)]
