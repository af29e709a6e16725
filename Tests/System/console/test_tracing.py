"""Traces, request ids and JSON logs."""

import http.server
import json
import socket
import threading
import time

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Span

from ..harness import wait
from .support import gateway_cluster

TRACE, CALLER = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"


def start_collector(site):
    """Returns its URL, and the list of the (service, span) that it receives."""
    spans = []

    class Collector(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            assert [self.path, self.headers["Content-Type"]] == ["/v1/traces", "application/x-protobuf"]
            request = ExportTraceServiceRequest.FromString(self.rfile.read(int(self.headers["Content-Length"])))
            spans.extend([(resource.resource.attributes[0].value.string_value, span)
                          for resource in request.resource_spans for scope in resource.scope_spans for span in scope.spans])
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Collector)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    site.cleanup.callback(server.shutdown)
    return "http://127.0.0.1:%d" % server.server_port, spans


def log(cluster):
    return [json.loads(line.split(" ", 1)[1]) for line in cluster.log()]


def test_one_write(site):
    url, spans = start_collector(site)
    cluster = gateway_cluster(site, 3, "otlp-endpoint " + url, "otlp-sample-percent 0", "log-format json", "loglevel verbose", "slowlog-log-slower-than 0")
    gateway = cluster.gateways[0]
    for headers in {}, {"traceparent": "00-%s-%s-00" % ("1" * 32, CALLER)}, {"traceparent": "00-" + "0" * 32}:
        gateway("POST /api/set", {"key": "untraced", "value": "v"}, headers=headers)
    with gateway.open("POST", "/api/set", {"key": "k", "value": "v"}, {"traceparent": "00-%s-%s-01" % (TRACE, CALLER)}) as response:
        request_id = response.headers["X-Request-Id"]
    wait(lambda: len(spans) >= 7, "the spans have arrived")

    def tree(parent):
        children = sorted((each for each in spans if each[1].parent_span_id == parent), key=lambda each: (each[1].start_time_unix_nano, each[1].end_time_unix_nano))
        return [(service, span.name, span.kind, tree(span.span_id)) for service, span in children]
    assert {span.trace_id.hex() for _, span in spans} == {TRACE}
    (request,) = tree(bytes.fromhex(CALLER))
    (client,) = request[3]
    (server,) = client[3]
    assert [request[:3], client[:3], server[:3]] == [("skein-gateway", "POST /api/set", Span.SPAN_KIND_SERVER),
                                                  ("skein-gateway", "SET", Span.SPAN_KIND_CLIENT), ("skein-server", "SET", Span.SPAN_KIND_SERVER)]
    assert sorted(phase[1] for phase in server[3]) == ["apply", "queue", "replication", "sync"]
    by_id = {span.span_id: span for _, span in spans}
    for span in by_id.values():
        parent = by_id.get(span.parent_span_id, span)
        assert parent.start_time_unix_nano <= span.start_time_unix_nano <= span.end_time_unix_nano <= parent.end_time_unix_nano, span
    assert any(span.end_time_unix_nano > span.start_time_unix_nano for span in by_id.values() if span.name in ("sync", "replication"))

    assert [entry["command"] for entry in gateway("slowlog?count=128")["commands"] if entry["request_id"] == request_id] == [["SET", "k", "v"]]
    (line,) = wait(lambda: [line for line in log(cluster) if line.get("request_id") == request_id], "the request is logged")
    assert [line["role"], line["route"], line["status"], line["trace_id"]] == ["gateway", "/api/set", "200", TRACE]
    assert len([line for line in log(cluster) if line["event"] == "ready" and line["node"]]) == 3
    with gateway.open("GET", "/api/get", headers={"X-Request-Id": "mine-1"}) as response:
        assert [response.status, response.headers["X-Request-Id"]] == [400, "mine-1"]


def test_dead_collector(site):
    """One that accepts connections and never replies is the worst."""
    collector = site.cleanup.enter_context(socket.create_server(("127.0.0.1", 0)))
    cluster = gateway_cluster(site, 1, "otlp-endpoint http://127.0.0.1:%d" % collector.getsockname()[1], "log-format json")
    times = []

    def is_reported():
        begun = time.monotonic()
        cluster.gateways[0]("POST /api/set", {"key": "k", "value": "v"})
        times.append(time.monotonic() - begun)
        return any(line["event"] == "spans-dropped" for line in log(cluster))
    wait(is_reported, "the loss is logged")
    # The exporter waits for three seconds.
    assert max(times) < 2 and len(times) > 10, times
    print("%d requests meanwhile, the slowest in %d ms" % (len(times), 1000 * max(times)))
