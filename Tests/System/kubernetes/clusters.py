"""A SkeinCluster under test, seen from outside: through the API server, the kubelet's history and the nodes' ports."""

import base64
import contextlib
import socket
import time

from ..harness import SLOWDOWN, same
from ..harness.resp import Connection, Null, is_error
from .support import wait

CLAIMS = "persistentvolumeclaims"
LIMIT_SECONDS = 240  # for any change; it only ends a test that hangs
BASE_SPEC = {
    "image": "skein:1",
    "storage": {"size": "1Gi"},
    # Dozens of nodes share the machine with the control plane.
    "config": {"election-timeout": "1500", "heartbeat-interval": "250", "disk-stall-limit": "20000"},
    "secrets": {"passwordGraceSeconds": 5},
    "podTemplate": {"spec": {"containers": [{
        "name": "skein", "env": [{"name": "SKEIN_STOP_DELAY", "value": "1"}],
        # Otherwise the probes take more processor time than the nodes.
        "readinessProbe": {"periodSeconds": 6, "timeoutSeconds": 20, "failureThreshold": 1}, "livenessProbe": {"periodSeconds": 30},
        # In `config`, each of these would cost every test four actions.
        "args": ["--request-timeout", "15000", "--wal-max-size", "16mb"]}]}},
}


def merged(base, changes):
    if not (isinstance(base, dict) and isinstance(changes, dict)):
        return changes
    return {**base, **{key: merged(base.get(key), value) for key, value in changes.items()}}


def decoded(reply):
    """A reply as strings, lists and None. An error keeps its hyphen."""
    if isinstance(reply, tuple):
        return [*map(decoded, reply[1])]
    return None if isinstance(reply, Null) else (reply if is_error(reply) else reply[1:]).decode()


def put_secret(site, name, data):
    site.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
                "data": {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}})


def secret(site, name, key):
    return base64.b64decode(site.get("secrets", name)["data"][key]).decode()


class PodConnection(Connection):
    def open(self):
        # The address of a deleted pod does not refuse connections: it is silent.
        self.socket = socket.create_connection((self.host, self.port), timeout=3)
        self.socket.settimeout(20 * SLOWDOWN)
        self.buffer, self.position = b"", 0

    def __call__(self, *words):
        return decoded(super().__call__(*words))

    def ok(self, *words):
        same(self(*words), "OK", words[0])


class SkeinCluster:
    def __init__(self, operator, name="db", tls=None, **spec):
        """Creates the resource, with `spec` laid over `BASE_SPEC`. `tls` is the clients' `SSLContext`."""
        self.operator, self.site, self.name, self.tls = operator, operator.site, name, tls
        self.spec = merged(BASE_SPEC, spec)
        self.host = "%s.%s.svc" % (name, self.site.namespace)
        self.site.cleanup.push(self.finish)
        self.create()

    def create(self):
        self.site.apply({"apiVersion": "skein.dev/v1alpha1", "kind": "SkeinCluster", "metadata": {"name": self.name}, "spec": self.spec})

    def change(self, **spec):
        self.site.patch("skeinclusters", self.name, {"spec": spec})

    def delete(self):
        self.site.delete("skeinclusters", self.name)
        wait(lambda: not (self.resource() or self.objects("pods") or self.objects("services")), "the cluster is deleted", LIMIT_SECONDS)

    def resource(self):
        return self.site.get("skeinclusters", self.name)

    def status(self):
        """Empty until the operator has seen the current spec."""
        resource = self.resource()
        status = resource.get("status", {})
        return status if status.get("observedGeneration") == resource["metadata"]["generation"] else {}

    def conditions(self):
        return {condition["type"]: condition for condition in self.status().get("conditions", [])}

    def await_condition(self, kind, status, text=""):
        """Returns the reason and the message, once they contain `text`."""
        def explanation():
            condition = self.conditions().get(kind)
            found = condition and condition["status"] == str(status) and "%(reason)s: %(message)s" % condition
            return found and text in found and found

        return wait(explanation, "%s has %s=%s %s" % (self.name, kind, status, text), LIMIT_SECONDS)

    def is_settled(self):
        conditions = self.conditions()
        return conditions and conditions["Progressing"]["reason"] == "Reconciled" \
            and (conditions["Available"]["status"], conditions["Degraded"]["status"]) == ("True", "False")

    def settle(self):
        wait(self.is_settled, self.name + " is reconciled", LIMIT_SECONDS)
        wait(lambda: self.call("PING") == "PONG", "the Service has endpoints")
        return self

    def objects(self, kind):
        return {item["metadata"]["name"]: item for item in self.site.list(kind, labelSelector="skein.dev/cluster=" + self.name)}

    def uids(self, kind):
        return {name: item["metadata"]["uid"] for name, item in self.objects(kind).items()}

    def images(self):
        return sorted(pod["spec"]["containers"][0]["image"] for pod in self.objects("pods").values())

    def pods(self, count=3):
        return ["%s-%d" % (self.name, ordinal) for ordinal in range(count)]

    def password(self):
        return secret(self.site, self.spec["secrets"].get("passwordSecret", self.name + "-credentials"), "password")

    def connect(self, pod=None, port=6379, logs_in=True):
        """Without a pod, through the Service."""
        client = PodConnection("%s.%s-headless.%s.svc" % (pod, self.name, self.site.namespace) if pod else self.host, port)
        if self.tls:
            client.socket = self.tls.wrap_socket(client.socket, server_hostname=client.host)
        if logs_in:
            client.ok("AUTH", self.password())
        return client

    def call(self, *words, **options):
        with contextlib.closing(self.connect(**options)) as client:
            return client(*words)

    def accepts(self, password):
        return self.call("AUTH", password, logs_in=False) == "OK"

    def members(self, pod=None):
        rows = self.call("SKEIN.NODES", pod=pod)
        return [dict(zip(row[::2], row[1::2])) for row in rows] if isinstance(rows, list) else []

    def setting(self, name):
        """The values of a directive on all nodes."""
        return {self.call("CONFIG", "GET", name, pod=pod)[1] for pod in self.objects("pods")}

    def await_ready(self, pod, since):
        wait(lambda: any(event.time > since and (event.pod, event.what) == (pod, "ready") for event in self.site.history()),
             pod + " is ready again", LIMIT_SECONDS)

    def restart(self, pod):
        since = time.time()
        self.site.delete("pods", pod)
        self.await_ready(pod, since)

    def disruptions(self, pods, since):
        """The pods that went down, in order. Fails if one did so before the previous one was ready again."""
        down, order = None, []
        for event in self.site.history():
            if event.time < since or event.pod not in pods:
                continue
            if event.what in ("terminate", "stop") and event.pod != (down and down.pod):
                assert not down, "two nodes were down together: %s, %s" % (down, event)
                down = event
                order.append(event.pod)
            elif event.what == "ready" and down and event.pod == down.pod and (down.what == "stop" or event.uid != down.uid):
                down = None
        return order

    @contextlib.contextmanager
    def step(self, title, restarts=0, nodes=3):
        """Waits until the change in the block is complete. It must restart that many of the first `nodes` pods, one at a time."""
        started = time.time()
        yield
        self.settle()
        order = self.disruptions(self.pods(nodes), started)
        same(len(order), restarts, "%s restarted %s" % (title, order))
        self.measured("%s: %.0f s, pods restarted: %d%s" % (title, time.time() - started, restarts, ", never two down" * (restarts > 1)))

    def measured(self, text):
        print("measured: " + text)

    def finish(self, failure, *_):
        if not failure:
            self.operator.check_deletions()
            return
        lines = ["--- the conditions of " + self.name]
        lines += ["%(type)s=%(status)s %(reason)s: %(message)s" % item for item in (self.resource() or {}).get("status", {}).get("conditions", [])]
        events = sorted(self.site.list("events"), key=lambda event: event["metadata"]["creationTimestamp"])
        lines += ["--- events", *("%s %s: %s" % (event["involvedObject"]["name"], event["reason"], event["message"]) for event in events[-10:])]
        lines += ["--- the operator", *self.operator.log().splitlines()[-20:]]
        for pod in self.objects("pods"):
            lines += ["--- " + pod, *self.site.logs(pod).splitlines()[-8:]]
        print("\n".join(lines), flush=True)
