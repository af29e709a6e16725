"""Follows docs/using/etcd.md. Its sections on Kubernetes and Patroni are followed by the modules with those names."""

import os
import re

from ..harness import TOOL, run, wait
from ..security.production import Production, printed
from .client import GRPC, TIMEOUT, refusal
from .support import DENIED, ETCDCTL


class Manual:
    """The document's machines 10.0.0.1 to 10.0.0.3 are the `members`, and its folders are the site's."""

    def __init__(self, site, members=()):
        self.site, self.members = site, members
        self.environment = {"PATH": ":".join([os.path.dirname(TOOL), os.path.dirname(ETCDCTL), os.environ["PATH"]]),
                            "ETCDCTL_DIAL_TIMEOUT": "%ds" % TIMEOUT, "ETCDCTL_COMMAND_TIMEOUT": "%ds" % TIMEOUT}

    @staticmethod
    def blocks(heading):
        return printed("using/etcd.md", heading)

    def localized(self, text):
        def address(match):
            node = self.members[int(match[1]) - 1]
            return "127.0.0.1:%d" % {"2379": node.etcd, "2391": node.etcd2}[match[2]]
        text = re.sub(r"(?:10|127)\.0\.0\.(\d):(\d+)", address, re.sub("/etc/(skein|kubernetes/pki|patroni)", self.site.dir, text))
        if not self.members:
            return text
        first = self.members[0]
        return text.replace("redis-cli", "redis-cli -p %d" % first.port).replace("port 2391", "port %d" % first.etcd2)

    def shell(self, script):
        """Runs the commands. A comment beside one is something that it prints."""
        environment = self.environment | {"SKEIN_URL": "redis://127.0.0.1:%d" % self.members[0].port}
        output = run("sh", "-ec", "cd %s\n%s" % (self.site.dir, self.localized(script)), env=environment)
        assert re.search("(?s)" + ".*".join(map(re.escape, re.findall("  # (.*)", script))), output), output

    def secured_cluster(self, user):
        """Three nodes with the directives of "Security". Their clients have the certificate of `user`, who does not exist yet."""
        site = self.site
        self.authority, self.login = site.authority(), ("secret",)
        for name in "node", user:
            for source, ending in zip(self.authority.issue(name), (".crt", ".key")):
                os.rename(source, site.path(name + ending))
        self.environment |= {"REDISCLI_AUTH": "secret", "SKEIN_PASSWORD": "secret"}
        lines = self.localized(self.blocks("Security")[0]).splitlines()
        self.members = (site.reference(3, authority=self.authority) if site.is_self_test
                        else site.launch(site.members(3, "requirepass secret", *lines), self.authority, user))
        return self.members


def test_first_steps_and_tenants(site):
    manual = Manual(site, site.cluster(1))
    directive, commands = manual.blocks("First steps")
    assert directive == "etcd-port 2379\n"
    manual.shell(commands)
    manual.shell(*manual.blocks("Tenants"))


def test_security(site):
    manual = Manual(site)
    node = manual.secured_cluster("shop")[0]
    manual.shell(manual.blocks("Security")[1])
    client = node.grpc()
    assert (client.get("/config/key"), refusal(client.put, "/config/key"), refusal(client.get, "/other")) == (None, DENIED, DENIED)


def test_on_the_production_checklist(site):
    """There the node has no plain port, even for its front end."""
    cluster = Production(site, 1, "etcd-port {redirect}", "etcd-tls yes")
    port = cluster.members[0].redirect
    certified, anonymous = (site.closing(GRPC(port, cluster.authority.file, each)) for each in (cluster.certificate, ()))
    wait(lambda: certified.put("key", "value"), "the node serves the etcd API", 60)
    assert refusal(anonymous.get, "key")[0] == 3
    assert anonymous.login("admin", cluster.password).get("key") == b"value"


def test_running_out_of_space(site):
    """Beyond the quota, a tenant can still be read, kept alive and shrunk."""
    node, = site.cluster(1)
    manual, client = Manual(site, [node]), node.grpc()
    lease, full = client.grant(600), (8, "etcdserver: mvcc: database space exceeded")
    client.put("kept", "value", lease=lease)
    manual.shell("skein etcd set default --quota 2mb")
    assert refusal(lambda: [client.put("key", "x" * 100_000) for _ in range(500)]) == full
    assert "NOSPACE" in node.etcdctl("alarm", "list")
    assert (client.get("kept"), client.stream("LeaseKeepAlive", ID=lease).next().TTL) == (b"value", 600)
    client.delete("key")
    manual.environment["ETCDCTL_ENDPOINTS"] = node.url()
    manual.shell(*manual.blocks("Running out of space"))
    wait(lambda: client.put("key"), "the tenant accepts puts")
