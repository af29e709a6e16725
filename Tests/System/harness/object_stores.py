"""Storage for archives under test: a directory, or MinIO behind a proxy. Both can fail, stall and heal, and both give the test
direct access to the objects, which the faults do not affect."""

import collections
import contextlib
import ctypes
import hashlib
import hmac
import http.client
import http.server
import os
import pathlib
import secrets
import signal
import subprocess
import threading
import time
import urllib.parse
from xml.etree import ElementTree

from . import ROOT, nodes, wait

MINIO = os.path.join(ROOT, ".build/minio/bin/minio")  # installed by need_minio of scripts/lib.sh

Request = collections.namedtuple("Request", "method path headers body")
Reply = collections.namedtuple("Reply", "status body")


@contextlib.contextmanager
def open_storage(kind, directory):
    with contextlib.ExitStack() as cleanup:
        storage = {"directory": Directory, "minio": MinIO}[kind](pathlib.Path(directory), cleanup)
        cleanup.callback(storage.heal)
        yield storage


class Directory:
    def __init__(self, directory, _cleanup):
        self.path = directory / "archive"
        self.path.mkdir(parents=True)
        self.url = "file://%s" % self.path
        # Marks the processes that `stall` may stop.
        self.environment = {"SKEIN_TEST_STORAGE": self.url}
        self.secrets = []
        self.aside = directory / "archive-aside"
        self.aside.touch()
        self.faults = contextlib.ExitStack()

    def names(self, prefix=""):
        found = (os.path.relpath(os.path.join(folder, name), self.path) for folder, _, names in os.walk(self.path) for name in names)
        return sorted(name for name in found if name.startswith(prefix) and not name.startswith("."))

    def read(self, name):
        return (self.path / name).read_bytes()

    def write(self, name, data):
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_bytes(data)

    def delete(self, name):
        (self.path / name).unlink()

    def fail(self):
        """Puts a file in the directory's place. Permissions would not stop root."""
        self.heal()
        self.swap()
        self.faults.callback(self.swap)

    def swap(self):
        here, exchange = -100, 2  # AT_FDCWD, RENAME_EXCHANGE
        assert ctypes.CDLL(None).renameat2(here, bytes(self.path), here, bytes(self.aside), exchange) == 0
        self.path, self.aside = self.aside, self.path

    def stall(self):
        """Stops the archivers, also those that start later, as a mount that hangs would."""
        def keep_stopped():
            while not healed.wait(0.1):
                self.signal_archivers(signal.SIGSTOP)
            self.signal_archivers(signal.SIGCONT)

        self.heal()
        self.signal_archivers(signal.SIGSTOP)
        healed = threading.Event()
        thread = threading.Thread(target=keep_stopped, daemon=True)
        thread.start()
        self.faults.callback(thread.join)
        self.faults.callback(healed.set)

    def signal_archivers(self, number):
        mark = ("SKEIN_TEST_STORAGE=" + self.url).encode()
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                process = pathlib.Path("/proc", pid)
                if (process / "cmdline").read_bytes().split(b"\0")[1:3] == [b"archive", b"run"] \
                        and mark in (process / "environ").read_bytes().split(b"\0"):
                    os.kill(int(pid), number)

    def heal(self):
        self.faults.close()


def serve(cleanup, respond, tls=None, address="127.0.0.1"):
    """Starts an HTTP server, and returns its port. `respond` turns a `Request` into a `Reply`, or into None to hang up."""
    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def handle(self):
            with contextlib.suppress(OSError):
                super().handle()

        def do_GET(self):
            length = int(self.headers["Content-Length"] or 0)
            body = self.rfile.read(length)
            headers = {name.lower(): value for name, value in self.headers.items()}
            if len(body) < length or not (reply := respond(Request(self.command, self.path, headers, body))):
                self.close_connection = True
                return
            self.send_response_only(reply.status)
            self.send_header("Content-Length", len(reply.body))
            self.end_headers()
            self.wfile.write(reply.body)

        do_PUT = do_POST = do_DELETE = do_GET

    server = cleanup.enter_context(http.server.ThreadingHTTPServer((address, 0), Handler))
    server.socket.listen(128)
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, args=[0.1], daemon=True).start()
    cleanup.callback(server.shutdown)
    return server.server_port


def error(status, code):
    return Reply(status, b"<Error><Code>%s</Code></Error>" % code.encode())


class MinIO:
    """Requests to `url` go to `respond`, which a test may replace."""

    def __init__(self, directory, cleanup, address="127.0.0.1"):
        self.access_key, self.secret_key = self.secrets = [secrets.token_hex(10), secrets.token_hex(20)]
        self.environment = {"AWS_ACCESS_KEY_ID": self.access_key, "AWS_SECRET_ACCESS_KEY": self.secret_key, "AWS_SESSION_TOKEN": ""}
        self.host = "127.0.0.1:%d" % nodes.free_port()
        (directory / "minio").mkdir(parents=True)
        nodes.spawn(cleanup, MINIO, "server", "--quiet", "--address", self.host, directory / "minio/data",
                    stdout=cleanup.enter_context(open(directory / "minio/output", "w")), stderr=subprocess.STDOUT, start_new_session=True,
                    env={"HOME": directory / "minio", "PATH": os.defpath, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off",
                         "MINIO_ROOT_USER": self.access_key, "MINIO_ROOT_PASSWORD": self.secret_key})
        wait(lambda: self.forward(self.signed("PUT", "/backups")).status == 200, "MinIO serves", 60)
        # Its token service starts a moment later than its buckets.
        wait(lambda: self.assume_role().status == 200, "MinIO issues temporary credentials", 60)
        self.healed = threading.Event()
        self.respond = self.forward
        self.endpoint = "http://%s:%d" % (address, serve(cleanup, lambda request: self.respond(request), address=address))
        self.url = "s3://backups/archive?endpoint=" + self.endpoint

    def names(self, prefix=""):
        found, query = [], {"list-type": "2", "prefix": "archive/" + prefix}
        while True:
            page = ElementTree.fromstring(self.call("GET", "/backups", query=query))
            found += [key.text.removeprefix("archive/") for key in page.iterfind("{*}Contents/{*}Key")]
            if page.findtext("{*}IsTruncated") == "false":
                return sorted(found)
            query["continuation-token"] = page.findtext("{*}NextContinuationToken")

    def read(self, name):
        return self.call("GET", "/backups/archive/" + name)

    def write(self, name, data):
        self.call("PUT", "/backups/archive/" + name, body=bytes(data))

    def delete(self, name):
        self.call("DELETE", "/backups/archive/" + name)

    def fail(self):
        self.respond = lambda request: error(503, "ServiceUnavailable")

    def stall(self):
        """Holds requests until `heal`. They take effect then, even if their client has given up."""
        self.healed.clear()
        self.respond = lambda request: self.healed.wait() and self.forward(request)

    def heal(self):
        self.respond = self.forward
        self.healed.set()

    def forward(self, request):
        with contextlib.closing(http.client.HTTPConnection(self.host, timeout=120)) as connection:
            connection.connect()
            # MinIO may reply and hang up before it has read the body.
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                connection.request(request.method, request.path, request.body or None, request.headers)
            response = connection.getresponse()
            return Reply(response.status, response.read())

    def assume_role(self):
        """Starts a session. The reply's body is the XML with its keys."""
        return self.forward(self.signed("POST", "/", body=b"Action=AssumeRole&Version=2011-06-15", service="sts"))

    def call(self, method, path, **options):
        reply = self.forward(self.signed(method, path, **options))
        if reply.status == 404:
            raise FileNotFoundError(path)
        assert reply.status < 300, reply
        return reply.body

    def signed(self, method, path, query=None, body=b"", service="s3"):
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        kind = "application/octet-stream" if service == "s3" else "application/x-www-form-urlencoded"
        headers = {"content-type": kind, "host": self.host, "x-amz-content-sha256": digest, "x-amz-date": now}
        path = urllib.parse.quote(path)
        query = urllib.parse.urlencode(sorted((query or {}).items()), quote_via=urllib.parse.quote)
        canonical = "\n".join([method, path, query, *map(":".join, headers.items()), "", ";".join(headers), digest])
        scope = "%s/us-east-1/%s/aws4_request" % (now[:8], service)
        key = b"AWS4" + self.secret_key.encode()
        for text in *scope.split("/"), "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(canonical.encode()).hexdigest()]):
            key = hmac.digest(key, text.encode(), "sha256")
        headers["authorization"] = "AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%s" % (
            self.access_key, scope, ";".join(headers), key.hex())
        return Request(method, path + ("?" + query if query else ""), headers, body)
