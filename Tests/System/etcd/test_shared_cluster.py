"""Kubernetes and Patroni on a cluster whose other clients misbehave."""

import contextlib
import itertools
import os
import re
import time

import pytest
import yaml

from ..harness import TOOL, repeating, run, wait
from ..harness.marks import slow
from .neighbors import GreedyTenant, RedisClients, Witness
from .support import tenant_group
from .test_kubernetes import PROGRAM, APIServer, Informer, Writer
from .test_patroni import Database

LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager"


def controller_manager(site, authority, server):
    """With the default timeouts of its leader election. It ends when it loses the leadership."""
    configuration = site.file("kubeconfig", yaml.safe_dump({
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:%d" % server.port, "certificate-authority": authority.file}}],
        "users": [{"name": "admin", "user": {"token": "secret"}}], "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}))
    process = site.spawn("kube-controller-manager", os.path.join(os.path.dirname(PROGRAM), "kube-controller-manager"),
                         "--kubeconfig=" + configuration, "--leader-elect", "--secure-port=0")
    wait(lambda: server.request("GET", LEASE)[0] == 200 or time.sleep(0.5), "the controller manager leads", 120)
    return process


def cache_initializations(server):
    """kube-apiserver fills a cache again when its watch on the store ends."""
    return sorted(re.findall(rb"(?m)^apiserver_watch_cache_initializations_total.*", server.request("GET", "/metrics")[1]))


@slow
def test_kubernetes_and_patroni(site):
    if not os.path.exists(PROGRAM):
        pytest.skip("kube-apiserver needs micromamba")
    members = site.cluster(3, "etcd-tenant patroni {etcd2} greedy {etcd3}", "maxmemory 100mb", "maxclients 200", "wal-max-size 256mb")
    run(TOOL, "etcd", "set", "greedy", "--quota", "100mb", "-p", members[0].port)
    for name in "default", "patroni", "greedy":
        tenant_group(members[0], name)
    # Three replicas execute each write on two cores, which makes it a second.
    clients, greedy, authority = RedisClients(members, 0.6), GreedyTenant(members, lambda node: node.etcd3), site.authority()
    server = APIServer(site, authority, ["--etcd-servers=" + ",".join(node.url() for node in members)], compaction_seconds=300)
    manager = controller_manager(site, authority, server)
    database = Database(site, "primary", {"scope": "orders", "etcd3": {"hosts": ",".join("127.0.0.1:%d" % node.etcd2 for node in members)}})
    database.write(1)
    informer, writer = Informer(server, "Secret"), Writer(server, "Secret", site.random)

    def leaderships():
        lease = server.request("GET", LEASE)[1]["spec"]
        return (lease["holderIdentity"], lease["acquireTime"], cache_initializations(server), database.query("SELECT pg_postmaster_start_time()"),
                members[0].grpc(members[0].etcd2).contents(key=b"/service/orders/leader", range_end=b""))

    def query():
        assert database.query("INSERT INTO t VALUES (2) RETURNING n") == 2, "a write to the primary"

    before = wait(lambda: all(found := leaderships()) and found, "Patroni has its lock", 60)
    phases = [[clients.endless_script], [clients.slow_reads], [clients.slow_writes], [clients.full_memory, clients.all_connections], [greedy.running],
              [clients.full_memory, clients.slow_reads, clients.slow_writes], [clients.endless_script, clients.all_connections, greedy.running]]
    slowest, end = {}, time.monotonic() + site.size(0, 600)
    with Witness(members, ttl=10).watching() as witness, repeating(informer.follow), repeating(writer.change, 0.5), repeating(query, 1):
        for number, phase in enumerate(itertools.cycle(phases)):
            if number >= len(phases) and time.monotonic() > end:
                break
            with contextlib.ExitStack() as stack:
                for misbehaviour in phase:
                    stack.enter_context(misbehaviour())
                time.sleep(site.size(8, 25))
                # How soon the tenant reaches a limit depends on the speed of the machine.
                if greedy.running in phase:
                    wait(lambda: greedy.refusals, "the greedy tenant is refused", 120)
            name = " and ".join(each.__name__ for each in phase)
            slowest[name], witness.longest = round(max(slowest.get(name, 0), witness.longest), 2), 0
            assert manager.poll() is None, manager.output()[-2000:]
    print("%s\n%d writes of objects, and %d that failed; the slowest calls in seconds: %s" % (clients.counts, writer.count, len(writer.uncertain), slowest))
    assert wait(leaderships, "kube-apiserver replies") == before
    assert "demot" not in database.process.output().lower(), database.process.output()
    assert "watch chan error" not in server.process.output() and informer.lists == 1 and not writer.uncertain
    assert len(clients.counts) == 6 and all(clients.counts.values()) and greedy.refusals
