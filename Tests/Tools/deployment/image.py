"""Builds the container image without an engine, unpacks it, and runs the cluster of conf/docker/compose.yaml from it: as the
image's user, with a read-only root and no capabilities. Needs root."""

import argparse
import contextlib
import json
import os
import pathlib
import re
import ssl
import subprocess
import tarfile
import tempfile
import urllib.request

import yaml

from .. import ROOT, SERVER
from ..object_stores import MinIO, serve
from ..resp import Connection, encoded
from .containers import GATEWAY_ADDRESS, Image, isolate
from .haproxy import expect, wait_until

HOSTS = {"node1": "10.0.0.1", "node2": "10.0.0.2", "node3": "10.0.0.3", "client": "10.0.0.4"}
ENGINES = {"node1": "rocksdb", "node2": "sqlite", "node3": "memory"}
AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt"
VALUES = {"key:%d" % number: b"%04d" % number * 250 for number in range(200)}


def expect_output(result, pattern, text, code=0):
    is_expected = result[0] == code and re.search(pattern, result[1])
    expect(is_expected, text if is_expected else "%s, but it exited with %d:\n%s" % (text, result[0], result[1][-3000:]))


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
    expect(description["rootfs"]["diff_ids"] == image.layers and
           all(description["config"][name] == value for name, value in image.settings.items()), "both archives hold the same image")
    return description["config"]["Healthcheck"]["Test"][1:]


class Site:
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
            expect(False, "%s has ended with %d:\n%s" % (container.name, *container.wait()))
        return container.execute(*self.health_check)[0] == 0

    def wait_until_healthy(self):
        wait_until(lambda: all(map(self.is_healthy, self.nodes.values())), 60, "all nodes pass the health check")

    def expect_values(self, text):
        expect(all(call(host, "MGET", *VALUES)[1] == [b"$" + value for value in VALUES.values()] for host in ENGINES), text)


def check_programs(site):
    expect_output(site.run("cat", "/proc/self/status"), r"(?s)Uid:\t1000\t1000.*Gid:\t1000\t1000.*CapEff:\t0{16}",
                  "commands run as user 1000, without capabilities")
    expect_output(site.run("--version"), "^skein-server ", "options go to the server")
    for program in "skein", "skein-gateway", "skein-operator":
        expect_output(site.run(program, "--help"), "USAGE: " + program, program + " starts")
    expect_output(site.run("skein-s3"), "S3 client", "skein-s3 starts", code=2)
    expect_output(site.run("cat", "/usr/share/doc/skein/copyright"), "liblua", "the notices of the linked libraries are there")
    expect_output(site.run("sh", "-c", "for tool in awk date find getent grep od sed seq sleep sync tr; do command -v $tool || exit; done"),
                  "", "the tools of skein-pod are there")
    expect_output(site.run("sh", "-c", "openssl crl2pkcs7 -nocrl -certfile %s | openssl pkcs7 -print_certs -noout" % AUTHORITIES),
                  "Amazon Root CA 1", "the image trusts Amazon's CA")
    single = site.launch("client", mounts={"/data": site.image.volume("single", "/data")})
    wait_until(lambda: site.is_healthy(single), 60, "without arguments, a single node serves")
    single.send_signal("TERM")
    expect_output(single.wait(), "", "as the first process, it stops on SIGTERM")


def check_founding(site):
    expect_output(site.run(entrypoint=services("node.yaml")["secret"]["entrypoint"]), "", "the secret is made")
    site.start("node1")
    first = site.nodes["node1"]
    wait_until(lambda: site.is_healthy(first) or first.execute("redis-cli", "PING") == (0, "PONG\n"), 60, "the first node replies")
    expect(not site.is_healthy(first), "alone, it fails the health check")
    site.start("node2")
    site.start("node3")
    site.wait_until_healthy()
    expect_output(first.execute("skein", "status", "--wait"), "HEALTHY", "skein status finds the cluster healthy")
    expect_output(first.execute("env", "NAME=node1", "HEADLESS_SERVICE=nodes", "NAMESPACE=default", "skein-pod", "live"), "^OK",
                  "the liveness probe of a pod passes")
    expect({call("node%d" % (number % 3 + 1), "SET", *pair) for number, pair in enumerate(VALUES.items())} == {b"+OK"}, "all nodes take writes")
    for host in "node1", "node2":
        wait_until(lambda: re.search(rb"cold_bytes:[1-9]", call(host, "INFO", "everything")), 30, "values move to " + ENGINES[host])
    site.expect_values("all nodes return the values")


def check_gateway(site):
    for host in ENGINES:
        wait_until(lambda: VALUES["key:7"] in fetch(host, "/api/get?key=key:7"), 30, "the gateway of %s returns a value" % host)
    files = re.findall(r'(?:src|href)="([^":]+\.(?:js|css))"', fetch("node1", "/").decode())
    expect(files and all(fetch("node1", "/" + file) for file in files), "it serves the console and its files")
    operation = "/api/admin/operations/" + json.loads(fetch("node1", "/api/admin/backups", b"{}"))["id"]
    wait_until(lambda: json.loads(fetch("node1", operation))["state"] != "running", 60, "a backup through the gateway ends")
    expect_output(site.nodes["node1"].execute("skein", "backup", "verify", "/data/backups"), "", "the backup is whole")


def check_archive(site):
    node = site.nodes["node1"]
    expect_output(node.execute("skein", "config", "set", "archive-url", site.archive), "", "the archive is turned on")
    wait_until(lambda: "restorable:" in node.execute("skein", "archive", "list", site.archive)[1], 90, "it reaches S3 over TLS")
    expect_output(node.execute("skein", "archive", "verify", site.archive), "whole", "the archive is whole")
    expect_output(site.run("skein", "archive", "list", site.archive), "CERTIFICATE_VERIFY_FAILED",
                  "with the image's own CA file, that server is refused", code=2)


def check_restarts(site):
    site.nodes["node1"].send_signal("TERM")
    expect_output(site.nodes["node1"].wait(), "", "a node stops on SIGTERM")
    wait_until(lambda: call("node2", "SET", "meanwhile", "yes") == b"+OK", 30, "the others take writes")
    site.start("node1")
    site.wait_until_healthy()
    for node in site.nodes.values():
        node.send_signal("KILL")
    for host in ENGINES:
        site.nodes[host].wait()
        site.start(host)
    site.wait_until_healthy()
    site.expect_values("after all were killed, they return the values")
    expect(call("node1", "GET", "meanwhile") == b"$yes", "and the write that one had missed")


def check_verify(site):
    expect_output(site.run("skein", "verify", "--host", "node1", "--faults", "--duration", "10", "--rate", "300"), "",
                  "skein verify finds no anomaly")
    expect_output(site.run("env", "TMPDIR=/data", "skein", "verify", "--local", "--duration", "10", "--rate", "300"), "",
                  "nor does skein verify --local")
    expect(list(site.volumes["client"].glob("*.html")), "the report is on the volume")


def main():
    parser = argparse.ArgumentParser(prog="scripts/test deployment image", description=__doc__)
    parser.add_argument("--built", metavar="DIR", type=pathlib.Path, help="test what scripts/build --image has written there")
    packages = parser.parse_args().built
    if os.geteuid() != 0:
        parser.error("needs root")
    # The containers' user must be able to read what is mounted.
    os.umask(0o022)
    with contextlib.ExitStack() as cleanup:
        work = pathlib.Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="skein-image-")))
        if not packages:
            packages = work / "packages"
            subprocess.run([ROOT + "/scripts/build", "--image", packages], check=True, env=dict(os.environ, SKEIN_SERVER=SERVER))
        site = Site(packages, work, cleanup)
        try:
            for check in check_programs, check_founding, check_gateway, check_archive, check_restarts, check_verify:
                check(site)
        except BaseException:
            for node in site.nodes.values():
                print("== %s\n%s" % (node.name, node.log.read_text(errors="replace")[-3000:]))
            raise
