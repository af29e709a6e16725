"""What the spec asks for reaches the nodes: ports, topology, TLS, passwords and configuration."""

import base64
import contextlib
import http.client
import json
import pathlib
import time

from ..harness.marks import slow
from ..harness.site import Authority
from .clusters import SkeinCluster, put_secret
from .operators import Operator
from .support import wait
from .writer import Writer

TENANTS = [{"name": "shop", "port": 2379}]


def request(cluster, port, path, body=None, **headers):
    """Returns the status and the body of an HTTP request through the Service."""
    connection = http.client.HTTPConnection(cluster.host, port)
    owner = cluster.connect(port=port, logs_in=False)
    connection.sock = owner.socket
    with contextlib.closing(connection):
        connection.request("POST" if body else "GET", path, body and json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, response.read().decode()


def check_ports(cluster):
    """Each port serves with the password, and only with it."""
    def etcd(path, body, **headers):
        status, text = request(cluster, 2379, "/v3/" + path, body, **headers)
        return status == 200 and json.loads(text)

    # The operator opens a new tenant's port on nodes that are already ready.
    wait(lambda: [cluster.connect(pod, port, logs_in=False) for pod in cluster.pods() for port in (8081, 2379)], "all pods listen")
    assert cluster.call("SET", "greeting", "hello") == "OK"
    assert cluster.call("GET", "greeting", logs_in=False).startswith("-NOAUTH")
    login = "Basic " + base64.b64encode(b"default:" + cluster.password().encode()).decode()
    wait(lambda: "hello" in request(cluster, 8081, "/get/greeting", Authorization=login)[1], "the HTTP port serves")
    assert request(cluster, 8081, "/get/greeting")[0] == 401
    token = wait(lambda: etcd("auth/authenticate", {"name": "default", "password": cluster.password()}), "the etcd port serves")["token"]
    wait(lambda: etcd("kv/put", {"key": "YQ==", "value": "Yg=="}, Authorization=token), "the tenant accepts a write")
    assert etcd("kv/range", {"key": "YQ=="}, Authorization=token)["kvs"][0]["value"] == "Yg=="
    assert not etcd("kv/range", {"key": "YQ=="})
    cluster.measured("the Redis, HTTP and etcd ports serve through the Service%s, and need the password" % (" with TLS" if cluster.tls else ""))


def test_ports_and_topology(site):
    cluster = SkeinCluster(Operator(site), etcdTenants=TENANTS).settle()
    check_ports(cluster)
    expected = {}
    for name, pod in cluster.objects("pods").items():
        labels = site.get("nodes", pod["spec"]["nodeName"])["metadata"]["labels"]
        expected[name] = [labels[key] for key in ("topology.kubernetes.io/region", "topology.kubernetes.io/zone", "kubernetes.io/hostname")]
    wait(lambda: {member["name"]: [member["region"], member["zone"], member["host-label"]] for member in cluster.members()} == expected,
         "the members are at %s" % expected)
    assert len({host for _, _, host in expected.values()}) == 3, "hosts"
    cluster.measured("the members are at %s" % expected)
    assert site.list("events", fieldSelector="involvedObject.kind=SkeinCluster"), "the resource has no events"


@slow
def test_tls_and_own_password(site):
    def issue(name):
        files = *authority.issue(name, names="DNS:db.{0}.svc,DNS:*.db-headless.{0}.svc".format(site.namespace)), authority.file
        put_secret(site, "tls", {key: pathlib.Path(file).read_text() for key, file in zip(["tls.crt", "tls.key", "ca.crt"], files)})

    def subjects():
        connections = [cluster.connect(pod, port, logs_in=False) for pod in cluster.pods() for port in (6379, 8081, 2379)]
        return {each.socket.getpeercert()["subject"][0][0][1] for each in connections}

    authority, passwords = Authority(site.dir, "ca"), ['with "quotes", $HOME and \\n', "another #password"]
    put_secret(site, "login", {"password": passwords[0]})
    cluster = SkeinCluster(Operator(site), tls=authority.context(), etcdTenants=TENANTS, secrets={"tlsSecret": "tls", "passwordSecret": "login"})
    cluster.measured("without the Secret: " + cluster.await_condition("Degraded", True, "tls"))
    issue("first")
    check_ports(cluster.settle())
    with cluster.step("a new password"):
        put_secret(site, "login", {"password": passwords[1]})
        wait(lambda: cluster.accepts(passwords[1]) and not cluster.accepts(passwords[0]), "only the new password is valid")
    writer = Writer(cluster)
    with cluster.step("renewal of the certificate"):
        issue("second")
        wait(lambda: subjects() == {"second"}, "all ports have the new certificate")
        cluster.operator.await_passes()
    with cluster.step("upgrade with TLS", restarts=3):
        cluster.change(image="skein:2")
    for port in 8081, 2379:  # without waiting: the last pod has only just become ready
        cluster.connect("db-0", port, logs_in=False)
    writer.finish()


@slow
def test_configuration(site):
    def settings():
        return [*map(cluster.setting, ["maxmemory", "maxmemory-policy", "cluster-version-hold"])]

    cluster = SkeinCluster(Operator(site, is_killed=True)).settle()
    writer, defaults, changed = Writer(cluster), settings(), [{str(200 << 20)}, {"volatile-lru"}, {"yes"}]
    with cluster.step("directives of a node and of the cluster, after a pause"):
        since = time.time()
        cluster.change(paused=True, config={"maxmemory": "200mb", "maxmemory-policy": "volatile-lru"}, holdVersion=True)
        cluster.operator.await_passes()
        assert settings() == defaults
        assert {kind for _, kind in cluster.operator.writes(since)} - {"leases", "events"} == {"skeinclusters/status"}
        cluster.change(paused=False)
    assert settings() == changed
    with cluster.step("a directive that needs a restart, beside an invalid value", restarts=3):
        cluster.change(config={"maxclients": "many"})
        cluster.measured("Degraded says " + cluster.await_condition("Degraded", True, "maxclients"))
        cluster.change(config={"clock-drift-limit": "20"})
        wait(lambda: len(cluster.disruptions(cluster.pods(), since)) >= 2, "a pod has restarted despite the invalid value", 120)
        cluster.change(config={"maxclients": None})
    assert (cluster.setting("clock-drift-limit"), settings()) == ({"20"}, changed)
    with cluster.step("an unknown directive, and back", restarts=1):
        cluster.change(config={"no-such-directive": "1"})
        cluster.await_condition("Degraded", True, "BackOff")
        cluster.change(config={"no-such-directive": None})
    with cluster.step("removed directives"):
        cluster.change(config={"maxmemory": None, "maxmemory-policy": None}, holdVersion=False)
    assert settings() == defaults
    writer.finish()
