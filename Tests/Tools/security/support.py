"""What the trials share: nodes with configuration files of their own, certificates, clients and a background load."""

import base64
import hashlib
import http.client
import os
import secrets
import ssl
import subprocess
import threading
import time

from .. import SLOWDOWN, SERVER, nodes
from ..resp import Connection, ConnectionLost, encoded, is_error
from ..trials import GONE, TOOL, run, same, trial, wait  # the trials import these from here

NOAUTH = b"-NOAUTH Authentication required."


def files(directory):
    """The contents of all files below a directory, by path. Stop the nodes first, because they rename and delete files."""
    found = {}
    for folder, _, names in os.walk(directory):
        for name in names:
            with open(os.path.join(folder, name), "rb") as file:
                found[file.name] = file.read()
    return found


def digests(directory):
    return {path: hashlib.sha256(data).digest() for path, data in files(directory).items() if not path.lower().endswith("lock")}


class Client(Connection):
    """Calling it sends a command and returns the reply."""

    def __init__(self, port, *login, tls=None):
        super().__init__("127.0.0.1", port)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="localhost")
        if login:
            self.ok("AUTH", *login)

    def __call__(self, *words):
        self.send(encoded(*words))
        return self.reply()

    def __del__(self):
        self.close()

    def ok(self, *words):
        same(self(*words), b"+OK", words)

    def is_closed(self, seconds=1):
        """Whether the server ends the connection within this time. What it sends before is discarded."""
        return self.raw(b"", seconds * SLOWDOWN).endswith(b"[closed]")


class Authority:
    """A CA. Its certificates are valid for localhost and 127.0.0.1."""

    KEY = "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"

    def __init__(self, directory, name):
        self.stem = os.path.join(directory, name)
        self.file = self.stem + ".crt"
        run("openssl", "req", "-x509", *self.KEY, "-subj", "/CN=" + name, "-keyout", self.stem + ".key", "-out", self.file,
            "-addext", "keyUsage=keyCertSign")

    def issue(self, name, expired=False, names="DNS:localhost,IP:127.0.0.1"):
        """Returns the paths of a new certificate with this common name, and of its key."""
        stem = "%s-%s-%s" % (self.stem, name, secrets.token_hex(4))
        run(*(["faketime", "-10 days"] if expired else []), "openssl", "req", "-x509", *self.KEY, "-subj", "/CN=" + name,
            "-CA", self.file, "-CAkey", self.stem + ".key", "-days", 5, "-keyout", stem + ".key", "-out", stem + ".crt",
            "-addext", "subjectAltName=" + names, "-addext", "basicConstraints=CA:FALSE")
        return stem + ".crt", stem + ".key"

    def context(self, *certificate):
        """For a client that trusts this CA."""
        context = ssl.create_default_context(cafile=self.file)
        if certificate:
            context.load_cert_chain(*certificate)
        return context

    def directives(self, prefix="tls", expired=False):
        certificate, key = self.issue("node", expired)
        return ["%s-cert-file %s" % (prefix, certificate), "%s-key-file %s" % (prefix, key),
                "%s-ca-cert-file %s" % (prefix, self.file)]


class Node:
    """In `lines`, the node's configuration, {tls}, {redirect}, {tls_redirect} and {http} stand for free ports."""

    taken = set()

    def __init__(self, site, name):
        while (port := nodes.free_base_port(6)) in self.taken:
            pass
        self.taken.add(port)
        self.site, self.name, self.lines, self.process = site, name, [], None
        self.port, self.tls, self.redirect, self.tls_redirect, self.http, self.peer_port = range(port, port + 6)
        self.dir = site.path("%s-%d" % (name, port))
        self.file = self.dir + ".conf"

    def write(self):
        lines = ["node-name {name}", "port {port}", "cluster-port {peer_port}", "dir {dir}", "wal-max-size 16mb", *self.lines]
        if threads := os.environ.get("SKEIN_IO_THREADS"):
            lines.insert(0, "io-threads " + threads)
        with open(self.file, "w", encoding="utf-8") as file:
            file.write("".join(line.format(**vars(self)) + "\n" for line in lines))

    def start(self, *arguments, keep_file=False):
        """Starts the node with a new log, without waiting for it."""
        if not keep_file:
            self.write()
        with open(self.dir + ".log", "w") as log:
            self.process = nodes.spawn(self.site.cleanup, SERVER, self.file, *arguments, stdout=log, stderr=log)
        return self

    def refusal(self):
        """What the node prints if it does not start."""
        self.write()
        return run(SERVER, self.file, code=1)

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def log(self):
        with open(self.dir + ".log", errors="replace") as file:
            return file.read()

    def logs(self, *texts):
        """Waits for a line with all these texts."""
        wait(lambda: any(all(text in line for text in texts) for line in self.log().splitlines()), "%s logs %s" % (self.name, texts))

    def client(self, *login):
        return Client(self.port, *login)

    def ready(self, tls=None):
        wait(lambda: Client(self.tls if tls else self.port, tls=tls)("SKEIN.READY") == b"+OK", self.name + " is ready", 40)
        return self

    def request(self, method, path, body=None, login=None, tls=None, source="127.0.0.1", **headers):
        """Returns the status and the body of an HTTP request. `login` is a bearer token, or a user and a password. Without
        TLS it comes from the address `source`."""
        if login:
            headers["Authorization"] = "Bearer " + login if isinstance(login, str) else (
                "Basic " + base64.b64encode(":".join(login).encode()).decode())
        connection = (http.client.HTTPSConnection("localhost", self.http, timeout=20, context=tls) if tls
                      else http.client.HTTPConnection("127.0.0.1", self.http, timeout=20, source_address=(source, 0)))
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def serves_http(self, tls=None):
        wait(lambda: self.request("GET", "/readyz", tls=tls)[0] == 200, self.name + " serves HTTP", 40)


class Site:
    """The directory and the processes of one trial."""

    def __init__(self, directory, cleanup):
        self.directory, self.cleanup = directory, cleanup

    def path(self, name):
        return os.path.join(self.directory, name)

    def file(self, name, text):
        """Replaces a file atomically, and returns its path."""
        with open(self.path(name + ".new"), "w", encoding="utf-8") as file:
            file.write(text)
        os.replace(file.name, self.path(name))
        return self.path(name)

    def secret(self, name="cluster.secret"):
        run(TOOL, "secret", "new", self.path(name))
        return self.path(name)

    def authority(self, name="ca"):
        return Authority(self.directory, name)

    def node(self, name, *lines):
        node = Node(self, name)
        node.lines = list(lines)
        return node

    def members(self, count, *lines):
        """Nodes that found a cluster once they are started."""
        members = [self.node("n%d" % number, *lines) for number in range(1, count + 1)]
        for node in members:
            node.lines.append("initial-cluster " + ",".join("%s=127.0.0.1:%d" % (each.name, each.peer_port) for each in members))
        return members

    def cluster(self, count, *lines, tls=None):
        return [node.ready(tls) for node in [node.start() for node in self.members(count, *lines)]]


class Load:
    """While the context is open, writes and reads through each of the `connect` functions, over one connection that
    stays and over new ones. Any error or wrong value fails the trial."""

    def __init__(self, *connects):
        self.errors, self.count, self.is_done = [], 0, False
        self.threads = [threading.Thread(target=self.work, args=each) for each in enumerate(connects)]

    def work(self, number, connect):
        try:
            lasting, turn = connect(), 0
            while not self.is_done:
                turn += 1
                key = "load:%d:%d" % (number, turn % 50)
                lasting.ok("SET", key, turn)
                same((lasting if turn % 10 else connect())("GET", key), b"$%d" % turn)
                self.count += 2
                time.sleep(0.002)
        except Exception as error:
            self.errors.append(error)

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_done = True
        for thread in self.threads:
            thread.join()
        same(self.errors, [], "errors of the load")
        assert self.count > 0


def fields(reply):
    """A flat array of names and values as a dictionary."""
    assert not is_error(reply), reply
    return {name[1:].decode(): value for name, value in zip(reply[1][::2], reply[1][1::2])}
