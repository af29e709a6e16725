"""Clients for gRPC and for JSON that never retry. Requests are keyword arguments with the field names of etcd's .proto files, and
dictionaries for nested messages. Responses are protobuf messages."""

import contextlib
import http.client
import json
import os
import queue
import socket
import threading

# Read when gRPC is loaded. Its fork handlers would log, and pause all calls, whenever a test starts a process.
os.environ.update(GRPC_ENABLE_FORK_SUPPORT="0", GRPC_VERBOSITY="NONE")

import grpc
from google.protobuf import json_format

from ..harness import SLOWDOWN
from .schema import METHODS

TIMEOUT = 40 * SLOWDOWN  # seconds, for anything that should come at once
EVERYTHING = {"key": b"\0", "range_end": b"\0"}


class Refused(OSError):
    """A gRPC status other than OK. `tests.wait` treats it like a failed connection."""

    def __init__(self, code, text, http_status=None):
        super().__init__(code, text)
        self.code, self.text, self.http_status = code, text, http_status


def refusal(function, *arguments, **fields):
    """The code and text with which a call must fail."""
    try:
        response = function(*arguments, **fields)
    except Refused as error:
        return error.code, error.text
    raise AssertionError("%.300r was not refused: %.300s" % ((arguments, fields), response))


def binary(text):
    return text if isinstance(text, bytes) else str(text).encode()


def prefix(text):
    """The fields of the range of keys that begin with this text."""
    key = binary(text)
    return {"key": key, "range_end": key[:-1] + bytes([key[-1] + 1])}


@contextlib.contextmanager
def statuses():
    try:
        yield
    except grpc.RpcError as error:
        raise Refused(error.code().value[0], error.details()) from None


class Stream:
    """The responses of a streaming call. They are read in the background, but only from the first `next` on. `take` reads without that."""

    def __init__(self, responses, send, close):
        self.responses, self.send, self.close, self.received = responses, send, close, None

    def take(self):
        with statuses():
            return next(self.responses)

    def read(self):
        try:
            while True:
                self.received.put(self.take())
        except StopIteration:
            self.received.put(Refused(0, "the stream has ended"))
        except Exception as error:
            self.received.put(error)

    def poll(self, seconds):
        """The next response, or None if there is none in time. Raises `Refused` at the end of the stream."""
        if not self.received:
            self.received = queue.SimpleQueue()
            threading.Thread(target=self.read, daemon=True).start()
        try:
            response = self.received.get(timeout=seconds)
        except queue.Empty:
            return None
        if isinstance(response, Exception):
            self.received.put(response)
            raise response
        return response

    def next(self):
        response = self.poll(TIMEOUT)
        assert response is not None, "the stream is silent"
        return response

    def events(self, count):
        """The events of a watch's next responses, until there are at least so many."""
        found = []
        while len(found) < count:
            response = self.next()
            assert not response.canceled, response
            found += response.events
        return found


class Calls:
    """Shorthands for `call` and `stream`. Keys and values may be strings or numbers here."""

    token = None

    def login(self, user, password):
        self.token = None
        self.token = self.call("Authenticate", name=user, password=password).token
        return self

    def put(self, key, value="", **fields):
        """Returns the new revision."""
        return self.call("Put", key=binary(key), value=binary(value), **fields).header.revision

    def get(self, key, **fields):
        """The key's value, or None."""
        pairs = self.call("Range", key=binary(key), **fields).kvs
        return pairs[0].value if pairs else None

    def delete(self, key, **fields):
        """Returns the new revision."""
        return self.call("DeleteRange", key=binary(key), **fields).header.revision

    def grant(self, seconds, **fields):
        """Returns the lease's id."""
        return self.call("LeaseGrant", TTL=seconds, **fields).ID

    def revision(self):
        return self.call("Range", key=b"\0").header.revision

    def contents(self, **fields):
        """(value, create revision, mod revision, version, lease) by key, of all keys unless the fields name a range."""
        return {pair.key: (pair.value, pair.create_revision, pair.mod_revision, pair.version, pair.lease)
                for pair in self.call("Range", **EVERYTHING | fields).kvs}

    def watch(self, key, **fields):
        """A stream with one watcher, after its `created` response."""
        stream = self.stream("Watch", create_request={"key": binary(key), **fields})
        stream.created = stream.next()
        assert stream.created.created and not stream.created.canceled, stream.created
        return stream


class GRPC(Calls):
    """One connection. `authority` is the file of a CA, for TLS; `certificate` the files of the client's certificate and key."""

    def __init__(self, port, authority=None, certificate=(), metadata=()):
        options = [("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0),
                   ("grpc.initial_reconnect_backoff_ms", 100), ("grpc.max_reconnect_backoff_ms", 200),
                   # Windows must not grow, or the library would buffer for a watcher that reads nothing.
                   ("grpc.http2.bdp_probe", 0)]
        address, self.metadata = "127.0.0.1:%d" % port, list(metadata)
        if authority:
            with contextlib.ExitStack() as files:
                contents = [files.enter_context(open(path, "rb")).read() for path in (authority, *reversed(certificate))]
            self.channel = grpc.secure_channel(address, grpc.ssl_channel_credentials(*contents), options)
        else:
            self.channel = grpc.insecure_channel(address, options)
        self.close = self.channel.close

    def headers(self):
        return self.metadata + ([("token", self.token)] if self.token else [])

    def stub(self, kind, method):
        return kind(method.path, method.request.SerializeToString, method.response.FromString)

    def call(self, name, /, timeout=TIMEOUT, **fields):
        method = METHODS[name]
        with statuses():
            return self.stub(self.channel.unary_unary, method)(method.request(**fields), timeout=timeout, metadata=self.headers())

    def stream(self, name, /, **fields):
        """Starts a call. The fields are its first request; Watch and LeaseKeepAlive may start without one."""
        method, requests = METHODS[name], queue.SimpleQueue()
        is_duplex = name in ("Watch", "LeaseKeepAlive")
        if fields or not is_duplex:
            requests.put(method.request(**fields))
        if not is_duplex:
            requests.put(None)
        call = self.stub(self.channel.stream_stream, method)(iter(requests.get, None), metadata=self.headers())
        call.add_done_callback(lambda _: requests.put(None))
        return Stream(call, lambda **fields: requests.put(method.request(**fields)), call.cancel)


class JSON(Calls):
    """The JSON gateway. Each response must be spelled as etcd spells it. `tls` is an `ssl.SSLContext`; `spelling` has options
    for `MessageToDict`, which change the requests."""

    def __init__(self, port, tls=None):
        self.port, self.tls, self.spelling = port, tls, {"preserving_proto_field_name": True}
        self.connection = self.connect()
        self.close = self.connection.close

    def connect(self, timeout=TIMEOUT):
        return (http.client.HTTPSConnection("127.0.0.1", self.port, timeout=timeout, context=self.tls) if self.tls
                else http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout))

    def request(self, verb, path, body=None):
        """Returns the status and the body."""
        try:
            self.connection.request(verb, path, body, self.headers())
            response = self.connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            raise ConnectionError(repr(error)) from None

    def headers(self):
        return {"Authorization": self.token} if self.token else {}

    def encoded(self, method, fields):
        return json.dumps(json_format.MessageToDict(method.request(**fields), **self.spelling)).encode()

    @staticmethod
    def decoded(method, found):
        # Status and HashKV have more fields since etcd 3.6.
        is_newer = "Maintenance" in method.path
        message = json_format.ParseDict(found, method.response(), ignore_unknown_fields=is_newer)
        assert is_newer or found == json_format.MessageToDict(message, preserving_proto_field_name=True), "misspelled: %.600s" % found
        return message

    def call(self, name, /, **fields):
        method = METHODS[name]
        status, body = self.request("POST", method.json_path, self.encoded(method, fields))
        found = json.loads(body)
        if status != 200:
            raise Refused(found["code"], found["message"], status)
        return self.decoded(method, found)

    def stream(self, name, /, **fields):
        """Starts a call with a single request, on a connection of its own."""
        method, connection = METHODS[name], self.connect(timeout=None)
        connection.request("POST", method.json_path, self.encoded(method, fields), self.headers())
        link = connection.sock

        def responses():
            with contextlib.closing(connection):
                for line in connection.getresponse():
                    found = json.loads(line)
                    if "result" not in found:
                        error = found["error"] if isinstance(found.get("error"), dict) else found
                        raise Refused(error.get("grpc_code") or error["code"], error["message"])
                    yield self.decoded(method, found["result"])

        def close():
            with contextlib.suppress(OSError):
                link.shutdown(socket.SHUT_RDWR)
        return Stream(responses(), None, close)
