"""A hypervisor pauses the leader's machine together with its clocks."""

import glob
import os
import signal
import time

import pytest

from ..harness import wait
from ..harness.nodes import is_leader
from ..harness.resp import NULL_BULK, call, info
from .support import is_healthy, leader_first
from .test_outages import partition, source_address


def is_physical_machine():
    with open("/proc/cpuinfo") as file:
        return os.uname().machine == "x86_64" and "hypervisor" not in file.read().split()


def read_after_pause(site, *lines):
    """Returns what the old leader replies to a GET of a key that was overwritten during its pause."""
    members = site.members(3, *lines)
    for node in members:
        node.lines.append("bind %s 127.0.0.1" % source_address(node))
        with open(node.dir + ".clock", "w") as file:
            file.write("+0")
        node.environment = os.environ | {"LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
                                         "FAKETIME_TIMESTAMP_FILE": node.dir + ".clock", "FAKETIME_NO_CACHE": "1"}
        node.start()
    wait(lambda: all(map(is_healthy, members)), "a healthy cluster")
    leader, *others = leader_first(members)
    client = leader.client()
    client.ok("SET", "k", "old")
    leader.process.send_signal(signal.SIGSTOP)
    os.waitpid(leader.process.pid, os.WUNTRACED)
    stopped = time.monotonic()
    partition(leader)
    wait(lambda: any(is_leader(node.port) for node in others), "another leader")
    wait(lambda: call(others[0].port, "SET", "k", "new") == b"+OK", "a write")
    client.send(b"GET k\r\n")
    with open(leader.dir + ".clock", "w") as file:
        file.write("-%.3f" % (time.monotonic() - stopped - 0.001))
    leader.process.send_signal(signal.SIGCONT)
    return client.reply()


@pytest.mark.skipif(is_physical_machine(), reason="not applicable: no hypervisor can stop this machine's clocks")
def test_paused_leader_serves_no_stale_read(site):
    assert read_after_pause(site, "request-timeout 1000").startswith(b"-CLUSTERDOWN")


@pytest.mark.parametrize("value", ["auto", "yes", "no"])
def test_who_holds_a_lease(site, value):
    leader, *_ = leader_first(site.cluster(3, "read-lease " + value))
    expected = "1" if value == "yes" or value == "auto" and is_physical_machine() else "0"
    assert leader.client()("GET", "k") == NULL_BULK
    assert info(leader.port, "raft")["raft_read_lease"] == expected
    wait(lambda: "lease=" + expected in info(leader.port, "raft")["raft_group1"], "the lease")
