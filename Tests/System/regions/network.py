"""Regions on one machine, with links whose delay, jitter, loss and bandwidth can change at any time."""

import contextlib
import ctypes
import fcntl
import itertools
import os
import struct
import subprocess
import sys
import threading

from ..harness import ROOT, nodes, run

HERE = os.path.dirname(__file__)
CLONE_NEWNET, TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x40000000, 0x400454CA, 0x1, 0x1000
# As between the regions of a cloud. Smaller packets would take processor time from the nodes.
MTU = 8500
libc = ctypes.CDLL(None, use_errno=True)
compiling = threading.Lock()


class Network:
    """The links between `regions`, which the process of `command` carries. Methods without `pairs` apply to all links."""

    def __init__(self, cleanup, regions, *command, **options):
        self.regions, self.pairs = regions, list(itertools.combinations(regions, 2))
        self.shapes, self.cuts = {frozenset(pair): (0, 0, 0, 0) for pair in self.pairs}, set()
        self.process = nodes.spawn(cleanup, *command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
                                   start_new_session=True, **options)

    def number(self, region):
        return self.regions.index(region) + 1

    def shape(self, round_trip_ms, jitter=0, loss=0, megabits=0, pairs=None):
        """Jitter and loss are fractions. They and the bandwidth apply to each direction."""
        for pair in pairs or self.pairs:
            self.shapes[frozenset(pair)] = round_trip_ms / 2000, jitter, loss, megabits * 1e6 / 8
        self.synchronize()

    def cut(self, *regions):
        """Cuts one region off, or two from each other."""
        self.cuts |= {pair for pair in self.shapes if pair.issuperset(regions)}
        self.synchronize()

    def heal(self):
        self.cuts.clear()
        self.synchronize()

    def delivered(self, origin, target):
        """The bytes that have crossed in this direction."""
        return self.synchronize()[origin, target]

    def synchronize(self):
        delivered = {}
        for link in itertools.permutations(self.regions, 2):
            delay, jitter, loss, rate = self.shapes[frozenset(link)]
            loss = 1 if frozenset(link) in self.cuts else loss
            self.process.stdin.write(b"%d %d %f %f %f %f\n" % (*map(self.number, link), delay, jitter, loss, rate))
            delivered[link] = int(self.process.stdout.readline())
        return delivered


class Namespaces(Network):
    """A network namespace for each region, whose only route leads to delay.c. They have no names, so they vanish with their
    last process. `ports` has the ports that will be used in each region."""

    def __init__(self, cleanup, ports):
        self.regions, self.namespaces, devices = list(ports), {}, []
        for region in ports:
            with restoring_namespace():
                devices.append(cleanup.enter_context(enter_new_namespace()).fileno())
                self.namespaces[region] = cleanup.enter_context(current_namespace())
                run("ip", "-batch", "-", stdin="link set lo up\naddress add %s/16 dev wan\nlink set wan mtu %d txqueuelen 10000 up\n"
                    % (self.address(region), MTU))
        super().__init__(cleanup, self.regions, delay_program(), *map(str, devices), pass_fds=devices)

    def address(self, region):
        return "10.0.%d.1" % self.number(region)

    bind_address = address

    @contextlib.contextmanager
    def inside(self, region):
        """The sockets and processes that this thread creates meanwhile belong to the region."""
        with restoring_namespace():
            checked(libc.setns(self.namespaces[region].fileno(), CLONE_NEWNET))
            yield

    @staticmethod
    def are_permitted():
        try:
            with restoring_namespace(), enter_new_namespace():
                return True
        except OSError:
            return False


class Relay(Network):
    """The same through relay.py, which needs no privileges."""

    def __init__(self, cleanup, ports):
        places = ["%d:%d" % (number, port) for number, region in enumerate(ports, 1) for port in ports[region]]
        super().__init__(cleanup, list(ports), sys.executable, "-I", os.path.join(HERE, "relay.py"), *places)

    def address(self, region):
        return "127.2.%d.1" % self.number(region)

    def bind_address(self, region):
        return "127.1.%d.1" % self.number(region)

    def inside(self, _):
        return contextlib.nullcontext()


def checked(result):
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def current_namespace():
    return open("/proc/thread-self/ns/net", "rb")


@contextlib.contextmanager
def restoring_namespace():
    with current_namespace() as original:
        # A thread may be permitted to leave a namespace, and not to return.
        checked(libc.setns(original.fileno(), CLONE_NEWNET))
        try:
            yield
        finally:
            checked(libc.setns(original.fileno(), CLONE_NEWNET))


def enter_new_namespace():
    """Returns its TUN device."""
    checked(libc.unshare(CLONE_NEWNET))
    device = open("/dev/net/tun", "r+b", buffering=0)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN | IFF_NO_PI))
    os.set_blocking(device.fileno(), False)
    return device


def delay_program():
    source, program = os.path.join(HERE, "delay.c"), os.path.join(ROOT, ".build", "delay")
    with compiling:
        if not os.path.exists(program) or os.path.getmtime(program) < os.path.getmtime(source):
            os.makedirs(os.path.dirname(program), exist_ok=True)
            temporary = "%s.%d" % (program, os.getpid())
            run("clang", "-O2", "-Wall", "-Werror", "-o", temporary, source, "-lm")
            os.rename(temporary, program)
    return program
