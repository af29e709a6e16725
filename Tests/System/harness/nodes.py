"""Starts, stops and observes the servers under test: Skein nodes, and redis-server as the reference."""

import collections
import contextlib
import fcntl
import functools
import itertools
import os
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import time

from . import ROOT, SERVER, ConnectionLost
from .resp import call

# The gateway's and the client library's tests take ports from 20000 to 23999 and from 30000 on, without a reservation.
BLOCKS = range(14001, 19900, 20)
# The latest blocks of ports that this process has taken. A socket in the abstract namespace reserves each against other
# threads and processes, from before a server has bound its ports until after any restart.
reservations = collections.deque(maxlen=200)


def free_base_port(nodes):
    """The first of `nodes` consecutive free ports whose cluster ports (+ 10000) are free, too. All lie below the ports that
    the kernel gives to outgoing connections."""
    # A port stays in TIME_WAIT for a minute after a test. Not every program can bind it then, so it is the second choice.
    for reuses, base in itertools.product((False, True), random.SystemRandom().sample(BLOCKS, len(BLOCKS))):
        try:
            with contextlib.ExitStack() as failure:
                blocks = [failure.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(0, nodes, 20)]
                for number, block in enumerate(blocks):
                    block.bind("\0skein-test-ports-%d" % (base + 20 * number))
                for port in [base + i for i in range(nodes)] + [base + 10000 + i for i in range(nodes)]:
                    with socket.socket() as probe:
                        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, reuses)
                        probe.bind(("127.0.0.1", port))
                failure.pop_all()
        except OSError:
            continue
        reservations.extend(blocks)
        return base
    raise SystemExit("no free ports")


def release_ports():
    while reservations:
        reservations.pop().close()


def free_port():
    return free_base_port(1)


def new_directory(prefix, parent):
    if parent:
        os.makedirs(parent, exist_ok=True)
    return tempfile.mkdtemp(prefix=prefix, dir=parent)


def spawn(cleanup, *command, **options):
    """Starts a process that is killed when the `ExitStack` closes."""
    process = subprocess.Popen(command, **options)
    cleanup.callback(process.wait)
    cleanup.callback(process.kill)
    return process


def spawn_node(cleanup, parent, name, port, *directives, **options):
    """Starts a single node, for example one that joins a cluster. Its log is NAME.log in `parent`. If
    `parent` is the directory of a `Skein`, it gets that cluster's secret."""
    directory, secret = os.path.join(parent, name), os.path.join(parent, "cluster.secret")
    if os.path.exists(secret):
        directives = ("--cluster-secret-file", secret, *directives)
    with open(directory + ".log", "a") as log:
        return spawn(cleanup, SERVER, "--node-name", name, "--port", str(port), "--dir", directory, *directives,
                     stdout=log, stderr=log, **options)


class Skein:
    """A cluster that scripts/cluster runs in a temporary directory. Nodes are numbered from 1, and serve clients on
    consecutive ports from `base` on."""

    def __init__(self, count, *directives, parent=None, binary=None, base=None):
        self.count, self.directives, self.binary = count, directives, binary or SERVER
        self.base = base or free_base_port(count)
        self.ports = list(range(self.base, self.base + count))
        self.dir = new_directory("skein-nodes-", parent)
        try:
            self.start()
        except BaseException:
            self.stop(keep_files=True)
            raise

    def control(self, verb, *rest):
        command = [os.path.join(ROOT, "scripts", "cluster"), verb, "--nodes", str(self.count),
                   "--base-port", str(self.base), "--dir", self.dir, *map(str, rest)]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=600,
                              env=dict(os.environ, SKEIN_SERVER=self.binary))
        if done.returncode != 0:
            raise SystemExit("%s failed:\n%s" % (" ".join(command), done.stdout))

    def start(self):
        """Starts the nodes that are down, and waits until all accept writes."""
        self.control("start", *self.directives)

    def start_node(self, node):
        """Starts a node without waiting for it."""
        self.control("start-node", node)

    def kill(self, node):
        """Sends SIGKILL, and waits until the process has ended."""
        self.control("kill", node)

    def send_signal(self, node, number):
        os.kill(self.pid(node), number)

    def revive(self):
        """Restarts the nodes after a crash, without their data: the cause of the crash may be in it."""
        self.control("wipe")
        self.start()

    def stop(self, keep_files=False):
        self.control("stop")
        if not keep_files:
            shutil.rmtree(self.dir, ignore_errors=True)

    def leader(self):
        """The number of the node that leads the first data group, or None. All nodes must be running."""
        return max((node for node, port in enumerate(self.ports, 1) if is_leader(port)), default=None)

    def nodes(self):
        """The nodes' addresses, followers first."""
        return [("127.0.0.1", port) for port in sorted(self.ports, key=is_leader)]

    def pid(self, node):
        with open(os.path.join(self.dir, "node%d.pid" % node)) as file:
            return int(file.read())

    def pids(self):
        return [self.pid(node) for node in range(1, self.count + 1)]

    def log(self):
        """The lines of all nodes' logs, each prefixed with its node's name."""
        lines = []
        for node in range(1, self.count + 1):
            with open(os.path.join(self.dir, "node%d.log" % node), errors="replace") as file:
                lines += ["n%d %s" % (node, line.rstrip()) for line in file]
        return lines


NEWER_SERVERS = {"redis": "8.8", "valkey": "9.1", "kvrocks": "2.14"}


def newer_server(name, version=None):
    """The path of conda-forge's redis-server, valkey-server or kvrocks, which is installed below .build. None if that is not possible."""
    version = version or NEWER_SERVERS[name]
    prefix = os.path.join(ROOT, ".build", "%s-%s" % (name, version))
    package = name if name == "kvrocks" else name + "-server"
    binary = os.path.join(prefix, "bin", package)
    # Parallel tests must not see a partial installation.
    with open(__file__) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(binary) and shutil.which("micromamba"):
            subprocess.run(["micromamba", "create", "--quiet", "--yes", "--prefix", prefix, "--override-channels", "--channel",
                            "conda-forge", "%s=%s" % (package, version)], stdout=sys.stderr)
    return binary if os.path.exists(binary) else None


@functools.cache
def references():
    """The programs that Skein is compared with, by name. One that cannot be installed is None."""
    return {"redis7": "redis-server", "redis8": newer_server("redis"), "valkey9": newer_server("valkey")}


class Redis:
    """A redis-server; without persistence, unless `options` (command-line style) enable it."""

    def __init__(self, *options, parent=None, binary="redis-server", port=None, start_new_session=False):
        self.port = port or free_port()
        self.dir = new_directory("skein-redis-", parent)
        self.process = subprocess.Popen(
            [binary, "--port", str(self.port), "--save", "", "--appendonly", "no", "--dir", self.dir,
             "--enable-debug-command", "yes", "--loglevel", "warning",
             # It looks so often whose blocking command has timed out.
             "--hz", "500", *options], stdout=subprocess.DEVNULL, start_new_session=start_new_session)
        wait_until_answering(self.port)

    def nodes(self):
        return [("127.0.0.1", self.port)]

    def stop(self):
        self.process.terminate()
        self.process.wait()
        shutil.rmtree(self.dir, ignore_errors=True)


def is_leader(port):
    text = call(port, "INFO", "replication")
    # Older builds, which scripts/bench compares against, report the Raft role as `role`.
    return (b"raft_role:leader" if b"raft_role:" in text else b"role:master") in text


def wait_until_answering(port, seconds=20):
    deadline = time.monotonic() + seconds
    while True:
        try:
            call(port, "PING")
            return
        except (OSError, ConnectionLost):
            if time.monotonic() > deadline:
                raise SystemExit("nothing answers on port %d" % port)
            time.sleep(0.05)


def resident(pid):
    """The resident memory of a process, in bytes."""
    with open("/proc/%d/statm" % pid) as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGESIZE")


def peak_resident(pid):
    """The highest resident memory of a process so far, in bytes."""
    with open("/proc/%d/status" % pid) as file:
        return next(int(line.split()[1]) << 10 for line in file if line.startswith("VmHWM:"))


def written_bytes(pid):
    """What a process and its children have written to disks so far."""
    with open("/proc/%d/io" % pid) as file:
        own = next(int(line.split()[1]) for line in file if line.startswith("write_bytes:"))
    # Linux adds a child's count only when the child has ended.
    children = subprocess.run(["pgrep", "-P", str(pid)], stdout=subprocess.PIPE).stdout.split()
    return own + sum(written_bytes(int(child)) for child in children)


def cpu_seconds(pid):
    with open("/proc/%d/stat" % pid) as file:
        fields = file.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def as_arguments(directives):
    """Converts "NAME VALUE" strings to the server's command-line form."""
    return [word for each in directives for word in ("--" + each).split(" ", 1)]
