"""The kubelet's port: `kubectl logs` and `kubectl exec` (without a terminal), and the faults that tests ask for."""

import base64
import contextlib
import hashlib
import http.server
import json
import ssl
import struct
import subprocess
import threading
import urllib.parse

from .api import KUBELET_PORT, in_background
from .network import HOST

# The first byte of a message of the protocol v5.channel.k8s.io.
STDIN, STDOUT, STDERR, RESULT, CLOSE = 0, 1, 2, 3, 255


def serve(kubelet):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(kubelet.path("server.crt"), kubelet.path("server.key"))
    server = http.server.ThreadingHTTPServer((HOST, KUBELET_PORT), Handler)
    server.socket, server.kubelet = context.wrap_socket(server.socket, server_side=True), kubelet
    server.serve_forever()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def reply(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        kubelet = self.server.kubelet
        arguments = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            operation = {"/run": kubelet.execute, "/kill": kubelet.kill, "/wipe": kubelet.wipe}[self.path.rstrip("?")]
            self.reply(200, json.dumps(operation(*arguments)).encode())
        except LookupError as error:
            self.reply(404, str(error).encode())

    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        (_, operation, *names), query = url.path.split("/"), urllib.parse.parse_qs(url.query, keep_blank_values=True)
        try:
            container = self.server.kubelet.container(*names)
        except LookupError as error:
            return self.reply(404, str(error).encode())
        if operation == "containerLogs":
            return self.reply(200, b"".join(container.output().splitlines(True)[-int(query.get("tailLines", [0])[0]):]))
        self.stream(container.process.spawn(query["command"], subprocess.PIPE if "input" in query else subprocess.DEVNULL, subprocess.PIPE))

    def stream(self, child):
        """Connects a process to a WebSocket (RFC 6455)."""
        digest = hashlib.sha1((self.headers["Sec-WebSocket-Key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").encode()).digest()
        self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                         b"Sec-WebSocket-Protocol: v5.channel.k8s.io\r\nSec-WebSocket-Accept: %s\r\n\r\n" % base64.b64encode(digest))
        self.close_connection, self.sending = True, threading.Lock()
        receiver = in_background(self.receive, child.stdin)
        for thread in [in_background(self.forward, *each) for each in ((child.stdout, STDOUT), (child.stderr, STDERR))]:
            thread.join()
        failure = {"status": "Failure", "reason": "NonZeroExitCode", "details": {"causes": [{"reason": "ExitCode", "message": str(child.wait())}]}}
        self.send_frame(bytes([RESULT]) + json.dumps(failure if child.returncode else {"status": "Success"}).encode())
        self.send_frame(struct.pack("!H", 1000), opcode=8)
        receiver.join(5)

    def forward(self, pipe, channel):
        while data := pipe.read1(16384):
            self.send_frame(bytes([channel]) + data)

    def send_frame(self, data, opcode=2):
        length = bytes([len(data)]) if len(data) < 126 else struct.pack("!BH", 126, len(data))
        with self.sending, contextlib.suppress(OSError):
            self.wfile.write(bytes([0x80 | opcode]) + length + data)

    def receive(self, stdin):
        with contextlib.suppress(OSError, ValueError):
            while True:
                flags, length = self.rfile.read(2)
                opcode, length = flags & 0x0F, length & 0x7F
                if length >= 126:
                    length = int.from_bytes(self.rfile.read(2 if length == 126 else 8))
                mask = self.rfile.read(4)
                data = bytes(byte ^ mask[index % 4] for index, byte in enumerate(self.rfile.read(length)))
                if opcode == 8:
                    return
                if opcode == 9:
                    self.send_frame(data, opcode=10)
                elif stdin and data == bytes([CLOSE, STDIN]):
                    stdin.close()
                elif stdin:
                    stdin.write(data[1:])
                    stdin.flush()
