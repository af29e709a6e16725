"""An unmodified kube-apiserver, set up by docs/using/etcd.md, while Skein's leaders are killed and its group splits."""

import contextlib
import http.client
import itertools
import json
import os
import shlex
import threading
import time
import urllib.parse

import pytest

from ..harness import ROOT, nodes, parallel, repeating, run, wait
from .client import TIMEOUT, prefix
from .support import fail_over, split
from .test_manual import Manual

PROGRAM = os.path.join(ROOT, ".build/kubernetes-1.34/bin/kube-apiserver")
# The path and the keys of each kind. Secrets get no watch cache, so their pages and watches come straight from Skein.
KINDS = {"ConfigMap": ("/api/v1/namespaces/default/configmaps", "/registry/configmaps/default/"),
         "Secret": ("/api/v1/namespaces/default/secrets", "/registry/secrets/default/"),
         "Widget": ("/apis/example.com/v1/namespaces/default/widgets", "/registry/example.com/widgets/default/")}
DEFINITION = {"metadata": {"name": "widgets.example.com"}, "spec": {
    "group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
    "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}]}}


class APIServer:
    def __init__(self, site, authority, options, compaction_seconds):
        self.port, self.context, self.local = nodes.free_port(), authority.context(), threading.local()
        certificate, key = authority.issue("apiserver")
        self.process = site.spawn(
            "kube-apiserver", PROGRAM, *options, "--bind-address=127.0.0.1", "--secure-port=%d" % self.port, "--advertise-address=192.0.2.1",
            "--tls-cert-file=" + certificate, "--tls-private-key-file=" + key, "--service-cluster-ip-range=10.96.0.0/24",
            "--service-account-issuer=https://example.com", "--service-account-key-file=" + certificate,
            "--service-account-signing-key-file=" + key, "--token-auth-file=" + site.file("tokens", "secret,admin,1,system:masters\n"),
            "--etcd-compaction-interval=%ds" % compaction_seconds, "--watch-cache-sizes=secrets#0")
        self.wait_until_ready()

    def wait_until_ready(self):
        wait(lambda: self.process.poll() or self.request("GET", "/readyz")[0] == 200 or time.sleep(0.5), "kube-apiserver is ready", 180)
        assert self.process.poll() is None, self.process.output()[-2000:]

    def send(self, verb, path, body=None, **query):
        if not hasattr(self.local, "connection"):
            self.local.connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=2 * TIMEOUT, context=self.context)
        headers = {"Authorization": "Bearer secret", "Content-Type": "application/merge-patch+json" if verb == "PATCH" else "application/json"}
        try:
            self.local.connection.request(verb, path + "?" + urllib.parse.urlencode(query), body and json.dumps(body), headers)
            return self.local.connection.getresponse()
        except OSError:
            self.local.connection.close()
            raise

    def request(self, *arguments, **query):
        response = self.send(*arguments, **query)
        body = response.read()
        return response.status, json.loads(body) if body.startswith(b"{") else body

    def list(self, kind, limit):
        """Reads a kind's `entry`s in pages. Returns them with the list's version, or None if a page fails."""
        found, token, versions = {}, "", set()
        while token is not None:
            status, page = self.request("GET", KINDS[kind][0], limit=limit, **{"continue": token})
            if status != 200:
                return None
            entries = dict(map(entry, page["items"]))
            assert len(entries) <= limit and not entries.keys() & found.keys()
            found |= entries
            token = page["metadata"].get("continue") or None
            versions.add(int(page["metadata"]["resourceVersion"]))
        version, = versions
        return found, version


def entry(item):
    """An object's name, with its version and the number of its latest write."""
    metadata = item["metadata"]
    return metadata["name"], (int(metadata["resourceVersion"]), metadata["annotations"]["write"])


class Informer:
    """Keeps a cache as client-go does: it lists, watches from there, and lists again only if its version has expired."""

    def __init__(self, server, kind):
        self.server, self.kind, self.lists, self.events = server, kind, 0, 0
        self.list()

    def list(self):
        self.cache, self.version = wait(lambda: self.server.list(self.kind, 500), "the informer has a list", 60)
        self.lists += 1

    def follow(self):
        response = self.server.send("GET", KINDS[self.kind][0], watch=1, resourceVersion=self.version, allowWatchBookmarks="true", timeoutSeconds=3)
        is_expired = response.status == 410
        for event in map(json.loads, response if response.status == 200 else ()):
            if event["type"] == "ERROR":
                is_expired = event["object"]["code"] == 410
            elif event["type"] == "BOOKMARK":
                self.version = int(event["object"]["metadata"]["resourceVersion"])
            else:
                self.apply(event["type"], *entry(event["object"]))
        response.read()
        if is_expired:
            self.list()

    def apply(self, change, name, state):
        assert state[0] > self.version and (name in self.cache) == (change != "ADDED"), (change, name, state, self.version)
        self.version, self.cache[name] = state[0], state
        self.events += 1
        if change == "DELETED":
            del self.cache[name]


class Writer:
    """Knows each object's acknowledged state. After a write with an unknown outcome it leaves that object alone, and allows both."""

    def __init__(self, server, kind, random):
        self.server, self.kind, self.random, self.numbers = server, kind, random, itertools.count()
        self.acknowledged, self.uncertain, self.count = {}, {}, 0

    def write(self, verb):
        number = str(next(self.numbers))
        name = "object-" + number if verb == "POST" else self.random.choice(list(self.acknowledged))
        metadata = {"name": name, "annotations": {"write": number, "padding": "x" * 1000}}
        version, previous = self.acknowledged.pop(name, (None, None))
        # Had an acknowledged write been lost, this precondition would fail.
        precondition = {"resourceVersion": str(version)}
        body = {"POST": {"apiVersion": "example.com/v1" if self.kind == "Widget" else "v1", "kind": self.kind, "metadata": metadata},
                "PATCH": {"metadata": metadata | precondition}, "DELETE": {"preconditions": precondition}}[verb]
        status, item = self.server.request(verb, KINDS[self.kind][0] + ("" if verb == "POST" else "/" + name), body)
        if status >= 500 or status == 429:
            self.uncertain[name] = previous, None if verb == "DELETE" else number
            return
        assert status in (200, 201), item
        self.count += 1
        if verb != "DELETE":
            self.acknowledged[name] = entry(item)[1]

    def change(self):
        for verb in "POST", "PATCH", "PATCH", "DELETE":
            self.write(verb)

    def check(self, listed):
        assert {each for each in listed.items() if each[0] not in self.uncertain} ^ self.acknowledged.items() == set(), self.kind
        for name, outcomes in self.uncertain.items():
            assert listed.get(name, (0, None))[1] in outcomes, name


def test_apiserver(site):
    if not os.path.exists(PROGRAM):
        pytest.skip("kube-apiserver needs micromamba")
    manual, (count, kills, page) = Manual(site), site.size((50, 1, 20), (1700, 10, 250))
    members = manual.secured_cluster("k8s")
    grant, command = manual.blocks("Kubernetes")
    if not site.is_self_test:
        manual.shell(grant)
    server = APIServer(site, manual.authority, [word for word in shlex.split(manual.localized(command)) if word.startswith("--")], site.size(4, 15))
    assert server.request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", DEFINITION)[0] == 201
    informers, writers = [Informer(server, kind) for kind in KINDS], [Writer(server, kind, site.random) for kind in KINDS]

    def write_more():
        counts = [writer.count for writer in writers]
        wait(lambda: all(writer.count > count + site.size(10, 100) for writer, count in zip(writers, counts)), "the writes go on", 90)

    with contextlib.ExitStack() as following:
        for informer in informers:
            following.enter_context(repeating(informer.follow))
        parallel(lambda writer: writer.write("POST"), writers * count, 6)
        old_version = wait(lambda: server.list("Secret", page), "there is a list")[1]
        with contextlib.ExitStack() as writing:
            for writer in writers:
                writing.enter_context(repeating(writer.change, site.size(0.2, 0.05)))
            for kill in range(kills):
                fail_over(members)
                write_more()
                if kill == kills // 2 and not site.is_self_test:
                    split(members[0], *manual.login)
                    write_more()
                wait(lambda: server.list("Secret", page), "there is a list")
            wait(lambda: server.request("GET", KINDS["Secret"][0], resourceVersion=old_version, resourceVersionMatch="Exact", limit=1)[0] == 410,
                 "kube-apiserver has compacted the history", 90)
        total = 0
        for writer, informer in zip(writers, informers):
            listed, _ = wait(lambda: server.list(writer.kind, page), "there is a fresh list")
            writer.check(listed)
            wait(lambda: informer.cache == listed, "the informer's cache equals the list")
            # That list may have come from kube-apiserver's cache.
            stored = members[0].grpc().contents(keys_only=True, **prefix(KINDS[writer.kind][1]))
            assert {os.path.basename(key.decode()): pair[2] for key, pair in stored.items()} == {name: state[0] for name, state in listed.items()}
            assert informer.events
            total += len(listed)
    server.wait_until_ready()
    assert "permission denied" not in server.process.output()
    print("%s: %d objects, %d kills and a split; %d writes acknowledged and %d not; the informers had %d events and listed %d times again" % (
        run(PROGRAM, "--version").strip(), total, kills, sum(each.count for each in writers), sum(len(each.uncertain) for each in writers),
        sum(each.events for each in informers), sum(each.lists - 1 for each in informers)))
