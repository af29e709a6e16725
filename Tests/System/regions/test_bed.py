"""The network does what the other tests rely on."""

import select
import socket
import threading
import time

from ..harness import nodes, same, wait
from ..harness.marks import slow
from ..harness.resp import call, info
from .support import times_ms


def connected_pair(site):
    """A network, and both ends of a connection from its region a to b."""
    port = nodes.free_port()
    network = site.network_type(site.cleanup, {"a": [], "b": [port]})
    network.shape(50)
    with network.inside("b"), socket.create_server((network.bind_address("b"), port)) as listener, network.inside("a"):
        near = socket.create_connection((network.address("b"), port), 60, (network.bind_address("a"), 0))
        far = listener.accept()[0]
    far.settimeout(60)
    return network, site.cleanup.enter_context(near), site.cleanup.enter_context(far)


@slow
def test_links(site, limits):
    network, near, far = connected_pair(site)
    times = times_ms(lambda: (near.send(b"x"), far.send(far.recv(1)), near.recv(1)), 15)
    assert min(times) >= 50, times
    limits.latency("a round trip of 50 ms", times, 60, 100)

    network.cut("b")
    near.send(b"y")
    assert not select.select([far], [], [], 0.3)[0], "the cut leaks"
    network.heal()
    assert far.recv(1) == b"y"

    network.shape(100, megabits=200)
    size, busy, begun = site.size(50, 150) << 20, nodes.cpu_seconds(network.process.pid), time.monotonic()
    threading.Thread(target=near.sendall, args=[bytes(size)]).start()
    assert len(far.makefile("rb").read(size)) == size
    seconds = time.monotonic() - begun
    assert size * 8e-6 / seconds <= 200, "the bandwidth is not limited"
    limits.at_least("plain TCP at 100 ms and 200 Mbit/s", size * 8e-6 / seconds, "Mbit/s", 150)
    limits.measured("the link takes %.0f %% of a processor" % (100 * (nodes.cpu_seconds(network.process.pid) - busy) / seconds))


@slow
def test_script(site):
    """scripts/cluster --regions"""
    cluster = nodes.Skein(3, "--regions", parent=site.dir)
    site.cleanup.callback(cluster.stop, keep_files=True)
    a, b, _ = cluster.ports
    assert [info(port, "regions")["region"] for port in cluster.ports] == ["a", "b", "c"]
    wait(lambda: nodes.is_leader(a), "region a leads", 60)
    assert min(times_ms(lambda: same(call(a, "SET", "k", 1), b"+OK"), 5)) >= 50, "there is no delay"
    cluster.control("cut", "a")
    wait(lambda: not nodes.is_leader(a) and call(b, "SET", "k", 2) == b"+OK", "the other regions have taken over")
    cluster.control("heal")
    wait(lambda: call(a, "GET", "k") == b"$2", "region a is back")
    cluster.control("cut", "a", "b")
    wait(lambda: any("peer-relayed peer=n2 through=n3" in line for line in cluster.log()), "region c relays", 40)
    wait(lambda: call(a, "SET", "k", 3) == b"+OK" and call(b, "GET", "k") == b"$3", "both regions are served")
