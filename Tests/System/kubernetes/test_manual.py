"""Runs the commands of docs/operating/kubernetes.md as they are printed. The short form ends with a cluster that has backups."""

import os
import pathlib
import re
import time

import yaml

from ..harness import ROOT, nodes, run
from ..harness.marks import slow
from ..harness.object_stores import MinIO
from ..security.production import printed
from .clusters import CLAIMS, LIMIT_SECONDS, secret
from .control_plane import PROGRAMS
from .network import HOST
from .operators import NAME, install, manifest
from .support import wait

DOCUMENT = "operating/kubernetes.md"
API_SERVER_SECTION = "A store for kube-apiserver"


class Manual:
    """`places` maps the document's files, URLs and times to those of the test."""

    def __init__(self, site):
        self.site, self.storage = site, MinIO(pathlib.Path(site.dir), site.cleanup, address=HOST)
        headings = re.findall("(?m)^## (.*)", pathlib.Path(ROOT, "docs", DOCUMENT).read_text())
        # The first section builds the image.
        self.blocks = [(heading, block) for heading in headings[1:] if heading != API_SERVER_SECTION for block in printed(DOCUMENT, heading)]
        self.places = {"conf/kubernetes/operator.yaml": confined_manifest(site), "skein-system": site.namespace,
                       "s3://backups/shop": self.storage.url}

    def follow(self, heading):
        """Runs the next block, which must be under this heading."""
        found, block = self.blocks.pop(0)
        assert found == heading
        return self.run(block)

    def change(self, heading):
        """Follows a block, and waits as the document advises."""
        self.follow(heading)
        self.run(printed(DOCUMENT, "Changing the configuration")[1])

    def run(self, script):
        for old, new in self.places.items():
            script = script.replace(old, new)
        script = re.sub(r"--timeout=\d+m", "--timeout=%ds" % LIMIT_SECONDS, script)
        output = run("sh", "-ec", script, env=self.site.env | self.storage.environment)
        assert all(text in output for text in re.findall("  # (.*)", script)), script + output
        return output


def confined_manifest(site):
    """The operator's manifest, changed so that installing and uninstalling it leaves other tests alone."""
    install(site)
    objects = manifest(site.namespace)
    binding = objects["ClusterRoleBinding"]
    for named in objects["ClusterRole"]["metadata"], binding["metadata"], binding["roleRef"]:
        named["name"] = site.namespace
    objects["Deployment"]["spec"]["template"]["spec"]["containers"][0]["args"] = ["--namespace", site.namespace]
    return site.file("operator.yaml", yaml.safe_dump_all(objects.values()))


def password_of(site, cluster):
    return secret(site, cluster + "-credentials", "password")


def call(site, cluster, command, password=None):
    wait(lambda: "NOAUTH" in site.exec(cluster + "-0", "redis-cli", "-h", cluster, "PING", code=None), "the Service has endpoints")
    login = "REDISCLI_AUTH=" + (password or password_of(site, cluster))
    return site.exec(cluster + "-0", "env", login, "redis-cli", "-h", cluster, *command.split()).strip()


@slow
def test_from_nothing(site):
    manual = Manual(site)
    manual.follow("Installing the operator")
    manual.follow("A cluster with backups")
    assert manual.storage.names(), "the bucket is empty"
    manual.follow("Connecting")
    manual.follow("Connecting")
    assert "NOAUTH" in site.exec("shop-0", "redis-cli", "GET", "greeting")
    if site.is_long:
        maintain(site, manual)
        recover(site, manual)
        remove(site, manual)
        assert manual.blocks == [], "steps that were not followed"


@slow
def test_api_server(site):
    """kube-apiserver has no login but its certificate."""
    manual, authority = Manual(site), site.authority()
    manual.follow("Installing the operator")
    names = "DNS:control.{0}.svc,DNS:*.control-headless.{0}.svc".format(site.namespace)
    for name, files in ("tls", authority.issue("node", names=names)), ("k8s", authority.issue("k8s")):
        for source, ending in zip(files, (".crt", ".key")):
            os.rename(source, site.path(name + ending))
    manual.places |= {"/etc/kubernetes/pki": site.dir, ".default.svc": ".%s.svc" % site.namespace}
    *commands, server = printed(DOCUMENT, API_SERVER_SECTION)
    for script in commands:
        manual.run("cd %s\n%s" % (site.dir, script))
    for old, new in manual.places.items():
        server = server.replace(old, new)
    port, (certificate, key) = nodes.free_port(), authority.issue("apiserver")
    with open(site.path("kube-apiserver.log"), "w") as log:
        nodes.spawn(
            site.cleanup, os.path.join(PROGRAMS, "kube-apiserver"), *re.findall(r"--\S+", server), "--bind-address=127.0.0.1",
            "--secure-port=%d" % port, "--advertise-address=192.0.2.1", "--tls-cert-file=" + certificate, "--tls-private-key-file=" + key,
            "--service-cluster-ip-range=10.96.0.0/24", "--service-account-issuer=https://example.com", "--service-account-key-file=" + certificate,
            "--service-account-signing-key-file=" + key, "--token-auth-file=" + site.file("tokens", "secret,admin,1,system:masters\n"),
            stdout=log, stderr=log)

    def kubectl(*words, code=0):
        return site.kubectl("--server=https://127.0.0.1:%d" % port, "--certificate-authority=" + authority.file, "--token=secret", "-n", "default", *words, code=code)
    wait(lambda: "created" in kubectl("create", "configmap", "proof", "--from-literal=key=value", code=None), "kube-apiserver stores an object", LIMIT_SECONDS)
    assert kubectl("get", "configmap", "proof", "-o", "jsonpath={.data.key}") == "value"
    url = "https://control.%s.svc:2379/v3/kv/range" % site.namespace
    for login, expected in (["--cert", site.path("k8s.crt"), "--key", site.path("k8s.key")], '"count"'), ([], "user name is empty"):
        assert expected in run("curl", "-s", "--noproxy", "*", "--cacert", authority.file, *login, url, "-d", '{"key": "AA==", "range_end": "AA==", "count_only": true}')


def maintain(site, manual):
    manual.follow("Changing the configuration")
    manual.follow("Changing the configuration")
    assert call(site, "shop", "CONFIG GET maxclients").split()[1] == "5000"
    for count in 5, 3:
        manual.change("Scaling")
        assert [len(site.get("skeinclusters", "shop")["status"]["members"]), len(site.list(CLAIMS))] == [count, count]
    for hold in "yes", "no":
        manual.change("Upgrading")
        assert call(site, "shop", "CONFIG GET cluster-version-hold").split()[1] == hold
        pods = site.list("pods", labelSelector="skein.dev/cluster=shop")
        assert [pod["spec"]["containers"][0]["image"] for pod in pods] == ["registry.example.com/skein:0.2.1"] * 3
    old = {pod["metadata"]["uid"] for pod in pods}
    manual.follow("Restarting the nodes")
    assert old.isdisjoint(pod["metadata"]["uid"] for pod in site.list("pods")), "pods that were not restarted"
    manual.change("Growing the volumes")
    assert [claim["status"]["capacity"]["storage"] for claim in site.list(CLAIMS)] == ["20Gi"] * 3

    old = site.get(CLAIMS, "data-shop-1")
    manual.follow("A lost volume")
    wait(lambda: (site.get(CLAIMS, "data-shop-1") or old)["metadata"]["uid"] != old["metadata"]["uid"], "the claim is new", LIMIT_SECONDS)
    site.kubectl("wait", "--for=condition=Progressing=False", "--timeout=%ds" % LIMIT_SECONDS, "skeincluster/shop")

    previous = password_of(site, "shop")
    manual.follow("Rotating secrets")
    wait(lambda: password_of(site, "shop") != previous, "the password is new", LIMIT_SECONDS)
    assert [call(site, "shop", "GET greeting"), call(site, "shop", "GET greeting", previous)] == ["hello"] * 2


def recover(site, manual):
    def write_to_archive(value):
        assert call(site, "shop", "SET greeting " + value) == "OK"
        time.sleep(2)
        wait(lambda: "archive_lag_ms:0" in call(site, "shop", "INFO archive").split(), "the archive is up to date")

    write_to_archive("before")
    manual.places["2026-12-18T09:30:00Z"] = time.strftime("%FT%TZ", time.gmtime(time.time() + 1))
    time.sleep(2)
    write_to_archive("after")
    manual.follow("Restoring")
    manual.follow("Restoring")
    assert call(site, "restored", "GET greeting") == "before"
    site.delete("skeinclusters", "restored")

    manual.follow("A standby")
    assert "READONLY" in call(site, "standby", "DEL greeting", password_of(site, "shop"))
    manual.follow("A standby")
    wait(lambda: call(site, "standby", "GET greeting") == "after", "the standby's own password applies")


def remove(site, manual):
    manual.follow("Deleting")
    wait(lambda: not site.list("pods", labelSelector="skein.dev/cluster=shop"), "the pods are gone", LIMIT_SECONDS)
    assert manual.follow("Deleting").count(" deleted") == 4, "three claims and the Secret"
    manual.follow("Uninstalling the operator")
    wait(lambda: not site.list("pods", labelSelector="app.kubernetes.io/name=" + NAME), "the operator is gone")
    assert "deletionTimestamp" not in site.get("skeinclusters", "standby")["metadata"]
    assert call(site, "standby", "DEL greeting") == "1"
