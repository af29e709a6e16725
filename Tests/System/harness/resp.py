"""RESP2 and RESP3 over a socket, with replies kept in a form that compares byte for byte.

A reply is
  bytes            a scalar with its type character: b":5", b"+OK", b"-ERR ...", b",1.5", b"#t", b"_",
                   b"$-1" (null bulk), b"*-1" (null array); a bulk string is b"$" + its content,
                   a verbatim string b"=" + its content (`$-1` cannot be a content: see `NULL_BULK`)
  (char, [items])  an aggregate: "*" array, "%" map (flat), "~" set, ">" push
"""

import contextlib
import socket
import time

from . import SLOWDOWN, ConnectionLost

reply_timeout = 20.0  # seconds; a reply that takes longer counts as missing


class Null(bytes):
    """A null, as a separate type so that it never equals a bulk string with the content -1."""

    def __eq__(self, other):
        return isinstance(other, Null) and bytes.__eq__(self, other)

    def __ne__(self, other):
        return not self == other

    __hash__ = bytes.__hash__


NULL_BULK = Null(b"$-1")
NULL_ARRAY = Null(b"*-1")
NULL = Null(b"_")


def encode(argv):
    parts = [b"*%d\r\n" % len(argv)]
    for argument in argv:
        parts.append(b"$%d\r\n%s\r\n" % (len(argument), argument))
    return b"".join(parts)


def encoded(*words):
    """Like `encode`, for words that may also be strings or numbers."""
    return encode([word if isinstance(word, bytes) else str(word).encode() for word in words])


def is_error(reply):
    return isinstance(reply, bytes) and reply[:1] == b"-"


def connect(port, host="127.0.0.1", timeout=None):
    """A plain socket, for load generators that count reply bytes because parsing them would be too slow."""
    client = socket.create_connection((host, port), timeout=timeout)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return client


class Connection:
    """Calling it sends a command and returns the exact reply. `Client` converts replies to plain Python values."""

    def __init__(self, host, port, resp=2):
        self.host = host
        self.port = port
        self.resp = resp
        self.socket = None
        self.open()

    def open(self):
        """(Re)connects and selects the protocol. The new session has database 0 and no name."""
        self.close()
        self.socket = connect(self.port, self.host, reply_timeout)
        self.buffer = b""
        self.position = 0
        if self.resp == 3:
            self.call([b"HELLO", b"3"])

    def close(self):
        if self.socket is not None:
            self.socket.close()
            self.socket = None

    def send(self, data):
        try:
            self.socket.sendall(data)
        except OSError as error:
            raise ConnectionLost("sending failed: %s" % error) from None

    def call(self, argv):
        self.send(encode(argv))
        return self.reply()

    def __call__(self, *words):
        self.send(encoded(*words))
        return self.reply()

    def __del__(self):
        self.close()

    def ok(self, *words):
        reply = self(*words)
        assert reply == b"+OK", "%.300r: %.300r" % (words, reply)

    def is_closed(self, seconds=1):
        """Whether the server ends the connection within this time. What it sends before is discarded."""
        return self.raw(b"", seconds * SLOWDOWN).endswith(b"[closed]")

    def receive_more(self):
        try:
            data = self.socket.recv(1 << 18)
        except socket.timeout:
            raise ConnectionLost("no reply within %g s" % self.socket.gettimeout()) from None
        except OSError as error:
            raise ConnectionLost("receiving failed: %s" % error) from None
        if not data:
            raise ConnectionLost("the server closed the connection")
        self.buffer = self.buffer[self.position:] + data if self.position < len(self.buffer) else data
        self.position = 0

    def line(self):
        while True:
            end = self.buffer.find(b"\r\n", self.position)
            if end >= 0:
                line = self.buffer[self.position:end]
                self.position = end + 2
                return line
            self.receive_more()

    def exactly(self, count):
        if len(self.buffer) - self.position < count:
            chunks = [self.buffer[self.position:]]
            have = len(chunks[0])
            self.buffer, self.position = b"", 0
            while have < count:
                self.receive_more()
                chunks.append(self.buffer)
                have += len(self.buffer)
                self.buffer = b""
            self.buffer = b"".join(chunks)
        content = self.buffer[self.position:self.position + count]
        self.position += count
        return content

    def reply(self):
        line = self.line()
        kind = line[:1]
        if kind in b"+-:,#(":
            return line
        if kind == b"_":
            return NULL
        if kind == b"$" or kind == b"=" or kind == b"!":
            length = int(line[1:])
            if length < 0:
                return NULL_BULK
            return kind + self.exactly(length + 2)[:-2]
        count = int(line[1:])
        if count < 0:
            return NULL_ARRAY
        if kind == b"%" or kind == b"|":
            count *= 2
        elif kind not in b"*~>":
            raise ConnectionLost("not RESP: %r" % line[:80])
        return (kind.decode(), [self.reply() for _ in range(count)])

    def raw(self, data, quiet=0.3):
        """Sends raw bytes; returns everything until the server closes the connection or is quiet."""
        self.send(data)
        received, deadline = b"", time.monotonic() + reply_timeout
        while time.monotonic() < deadline:
            self.socket.settimeout(quiet)
            try:
                more = self.socket.recv(1 << 16)
            except socket.timeout:
                return received + b" [open]"
            except OSError:
                return received + b" [closed]"
            if not more:
                return received + b" [closed]"
            received += more
        return received + b" [no end]"


def call(port, *words):
    """Sends one command over a new connection, and returns its reply."""
    with contextlib.closing(Connection("127.0.0.1", port)) as connection:
        return connection(*words)


def info(port, section):
    text = call(port, "INFO", section)[1:].decode()
    return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)


def table(port, command):
    """The maps of a reply such as that to SKEIN.NODES."""
    _, lines = call(port, command)
    return [{name[1:].decode(): value[1:].decode() for name, value in zip(line[1][::2], line[1][1::2])} for line in lines]


def log_in(port, *login, tls=None, kind=Connection):
    """Returns a `Connection`, authenticated if `login` has a password, or a user and a password. `tls` is an `SSLContext`."""
    connection = kind("127.0.0.1", port)
    if tls:
        connection.socket = tls.wrap_socket(connection.socket, server_hostname="localhost")
    if login:
        connection.ok("AUTH", *login)
    return connection


class Error(str):
    """An error reply."""


def plain(reply):
    """Strings as bytes, statuses as str, numbers as int, nulls as None, aggregates as lists."""
    if isinstance(reply, tuple):
        return [plain(item) for item in reply[1]]
    if isinstance(reply, Null):
        return None
    kind, rest = reply[:1], reply[1:]
    return int(rest) if kind == b":" else Error(rest.decode()) if kind == b"-" else rest.decode() if kind == b"+" else rest


class Client:
    """Pushes that arrive before a reply are kept in `pushes`."""

    def __init__(self, port, resp=2, connection=None):
        self.connection, self.port, self.pushes = connection or Connection("127.0.0.1", port, resp), port, []

    def __call__(self, *words):
        """Takes the words, or one line."""
        return self.many([words[0].split() if len(words) == 1 else words])[0]

    def many(self, commands):
        self.connection.send(b"".join(encoded(*words) for words in commands))
        return [self.reply() for _ in commands]

    def reply(self):
        while (reply := self.connection.reply())[0] == ">":
            self.pushes.append(plain(reply))
        return plain(reply)

    def info(self, section):
        return dict(line.split(":", 1) for line in self("INFO", section).decode().splitlines() if ":" in line)
