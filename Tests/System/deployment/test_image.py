"""Builds the container image without an engine, unpacks it, and runs the cluster of conf/docker/compose.yaml from it: as the
image's user, with a read-only root and no capabilities. Needs root."""

import contextlib
import json
import os
import pathlib
import re
import ssl
import subprocess
import tarfile
import urllib.request

import pytest
import yaml

from ..harness import ROOT, SERVER, wait
from ..harness.marks import long
from ..harness.object_stores import MinIO, serve
from ..harness.resp import Connection, encoded
from .containers import GATEWAY_ADDRESS, Image, isolate

HOSTS = {"node1": "10.0.0.1", "node2": "10.0.0.2", "node3": "10.0.0.3", "client": "10.0.0.4"}
ENGINES = {"node1": "rocksdb", "node2": "sqlite", "node3": "memory"}
AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt"
VALUES = {"key:%d" % number: b"%04d" % number * 250 for number in range(200)}


def expect_output(result, pattern, text, code=0):
    is_expected = result[0] == code and re.search(pattern, result[1])
    assert is_expected, (text if is_expected else "%s, but it exited with %d:\n%s" % (text, result[0], result[1][-3000:]))


def services(file):
    return yaml.safe_load(pathlib.Path(ROOT, "conf/docker", file).read_text())["services"]


def call(host, *words):
    with contextlib.closing(Connection(HOSTS[host], 6379)) as connection:
        connection.send(encoded(*words))
        return connection.reply()


def fetch(host, path, body=None):
    """The body of the gateway's response, or nothing after an error."""
    request = urllib.request.Request("http://%s:8081%s" % (HOSTS[host], path), body, {"Content-Type": "application/json"})
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=20) as response:
            return response.read()
    except OSError:
        return b""


def read_health_check(archive, image):
    """The command of the image's health check, which only the archive for Docker has."""
    with tarfile.open(archive) as file:
        manifest, = json.load(file.extractfile("manifest.json"))
        description = json.load(file.extractfile(manifest["Config"]))
    assert (description["rootfs"]["diff_ids"] == image.layers and
           all(description["config"][name] == value for name, value in image.settings.items())), "both archives hold the same image"
    return description["config"]["Healthcheck"]["Test"][1:]


class Deployment:
    """The image, its volumes and nodes, and an S3 server whose certificate is in the nodes' copy of the image's CA file."""

    def __init__(self, packages, work, cleanup):
        self.image = Image(*packages.glob("*.oci.tar"), work, cleanup)
        self.health_check = read_health_check(*packages.glob("*.docker.tar"), self.image)
        isolate(HOSTS)
        (work / "hosts").write_text("".join("%s %s\n" % (address, name) for name, address in
                                            (HOSTS | {"localhost": "127.0.0.1", "s3": GATEWAY_ADDRESS}).items()))
        self.mounts = {"/etc/hosts": work / "hosts", "/secret": self.image.volume("secret", "/secret")}
        self.volumes = {host: self.image.volume(host, "/data") for host in HOSTS}
        self.nodes = {}

        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=s3",
                        "-addext", "subjectAltName=DNS:s3", "-out", work / "s3.crt", "-keyout", work / "s3.key"], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(work / "s3.crt", work / "s3.key")
        self.storage = MinIO(work, cleanup)
        self.archive = "s3://backups/archive?endpoint=https://s3:%d" % serve(cleanup, self.storage.forward, context, GATEWAY_ADDRESS)
        self.authorities = work / "authorities"
        self.authorities.write_text(self.run("cat", AUTHORITIES)[1] + (work / "s3.crt").read_text())

    def launch(self, host, *arguments, mounts=None, **options):
        return self.image.start(host, *arguments, mounts=self.mounts | {"/data": self.volumes[host]} | (mounts or {}),
                                environment=self.storage.environment, **options)

    def run(self, *arguments, **options):
        """Like `docker run`. Returns the exit code and the output."""
        return self.launch("client", *arguments, **options).wait()

    def start(self, host):
        tiering = ["--storage-engine", ENGINES[host], "--debug-spill-everything", "no" if ENGINES[host] == "memory" else "yes"]
        self.nodes[host] = self.launch(host, *services("compose.yaml")[host]["command"], *tiering, "--backup-dir", "/data/backups",
                                       mounts={AUTHORITIES: self.authorities})

    def is_healthy(self, container):
        if container.process.poll() is not None:
            assert False, "%s has ended with %d:\n%s" % (container.name, *container.wait())
        return container.execute(*self.health_check)[0] == 0

    def wait_until_healthy(self):
        wait(lambda: all(map(self.is_healthy, self.nodes.values())), "all nodes pass the health check", 60)

    def expect_values(self, text):
        assert all(call(host, "MGET", *VALUES)[1] == [b"$" + value for value in VALUES.values()] for host in ENGINES), text


def check_programs(deployment):
    expect_output(deployment.run("cat", "/proc/self/status"), r"(?s)Uid:\t1000\t1000.*Gid:\t1000\t1000.*CapEff:\t0{16}",
                  "commands run as user 1000, without capabilities")
    expect_output(deployment.run("--version"), "^skein-server ", "options go to the server")
    for program in "skein", "skein-gateway", "skein-operator":
        expect_output(deployment.run(program, "--help"), "USAGE: " + program, program + " starts")
    expect_output(deployment.run("skein-s3"), "S3 client", "skein-s3 starts", code=2)
    expect_output(deployment.run("cat", "/usr/share/doc/skein/copyright"), "liblua", "the notices of the linked libraries are there")
    expect_output(deployment.run("sh", "-c", "for tool in awk curl date find getent grep od sed seq sleep sync tr; do command -v $tool || exit; done"),
                  "", "the tools of skein-pod are there")
    expect_output(deployment.run("sh", "-c", "openssl crl2pkcs7 -nocrl -certfile %s | openssl pkcs7 -print_certs -noout" % AUTHORITIES),
                  "Amazon Root CA 1", "the image trusts Amazon's CA")
    single = deployment.launch("client", mounts={"/data": deployment.image.volume("single", "/data")})
    wait(lambda: deployment.is_healthy(single), "without arguments, a single node serves", 60)
    single.send_signal("TERM")
    expect_output(single.wait(), "", "as the first process, it stops on SIGTERM")


def check_founding(deployment):
    expect_output(deployment.run(entrypoint=services("node.yaml")["secret"]["entrypoint"]), "", "the secret is made")
    deployment.start("node1")
    first = deployment.nodes["node1"]
    wait(lambda: deployment.is_healthy(first) or first.execute("redis-cli", "PING") == (0, "PONG\n"), "the first node replies", 60)
    assert not deployment.is_healthy(first), "alone, it fails the health check"
    deployment.start("node2")
    deployment.start("node3")
    deployment.wait_until_healthy()
    expect_output(first.execute("skein", "status", "--wait"), "HEALTHY", "skein status finds the cluster healthy")
    expect_output(first.execute("env", "NAME=node1", "HEADLESS_SERVICE=nodes", "NAMESPACE=default", "skein-pod", "live"), "^OK",
                  "the liveness probe of a pod passes")
    assert {call("node%d" % (number % 3 + 1), "SET", *pair) for number, pair in enumerate(VALUES.items())} == {b"+OK"}, "all nodes take writes"
    for host in "node1", "node2":
        wait(lambda: re.search(rb"cold_bytes:[1-9]", call(host, "INFO", "everything")), "values move to " + ENGINES[host], 30)
    deployment.expect_values("all nodes return the values")


def check_gateway(deployment):
    for host in ENGINES:
        wait(lambda: VALUES["key:7"] in fetch(host, "/api/get?key=key:7"), "the gateway of %s returns a value" % host, 30)
    files = re.findall(r'(?:src|href)="([^":]+\.(?:js|css))"', fetch("node1", "/").decode())
    assert files and all(fetch("node1", "/" + file) for file in files), "it serves the console and its files"
    operation = "/api/admin/operations/" + json.loads(fetch("node1", "/api/admin/backups", b"{}"))["id"]
    wait(lambda: json.loads(fetch("node1", operation))["state"] != "running", "a backup through the gateway ends", 60)
    expect_output(deployment.nodes["node1"].execute("skein", "backup", "verify", "/data/backups"), "", "the backup is whole")


def check_archive(deployment):
    node = deployment.nodes["node1"]
    expect_output(node.execute("skein", "config", "set", "archive-url", deployment.archive), "", "the archive is turned on")
    wait(lambda: "restorable:" in node.execute("skein", "archive", "list", deployment.archive)[1], "it reaches S3 over TLS", 90)
    expect_output(node.execute("skein", "archive", "verify", deployment.archive), "intact", "the archive is intact")
    expect_output(deployment.run("skein", "archive", "list", deployment.archive), "CERTIFICATE_VERIFY_FAILED",
                  "with the image's own CA file, that server is refused", code=2)


def check_restarts(deployment):
    deployment.nodes["node1"].send_signal("TERM")
    expect_output(deployment.nodes["node1"].wait(), "", "a node stops on SIGTERM")
    wait(lambda: call("node2", "SET", "meanwhile", "yes") == b"+OK", "the others take writes", 30)
    deployment.start("node1")
    deployment.wait_until_healthy()
    for node in deployment.nodes.values():
        node.send_signal("KILL")
    for host in ENGINES:
        deployment.nodes[host].wait()
        deployment.start(host)
    deployment.wait_until_healthy()
    deployment.expect_values("after all were killed, they return the values")
    assert call("node1", "GET", "meanwhile") == b"$yes", "and the write that one had missed"


def check_verify(deployment):
    expect_output(deployment.run("skein", "verify", "--host", "node1", "--faults", "--duration", "10", "--rate", "300"), "",
                  "skein verify finds no anomaly")
    expect_output(deployment.run("env", "TMPDIR=/data", "skein", "verify", "--local", "--duration", "10", "--rate", "300"), "",
                  "nor does skein verify --local")
    assert list(deployment.volumes["client"].glob("*.html")), "the report is on the volume"


def deploy(site):
    # The containers' user must be able to read what is mounted.
    os.umask(0o022)
    deployment = Deployment(pathlib.Path(site.path("packages")), pathlib.Path(site.dir), site.cleanup)
    for check in check_programs, check_founding, check_gateway, check_archive, check_restarts, check_verify:
        check(deployment)


@long
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can run containers")
def test_image(site):
    subprocess.run([ROOT + "/scripts/build", "--image", site.path("packages")], check=True, env=dict(os.environ, SKEIN_SERVER=SERVER), umask=0o022)
    site.in_child((), deploy)
