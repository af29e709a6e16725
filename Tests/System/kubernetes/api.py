"""A small client of the Kubernetes API, for the kubelet and the tests. A `kind` is a plural, such as "pods"."""

import contextlib
import http.client
import json
import os
import ssl
import threading
import time
import urllib.parse

from .network import HOST

API_PORT, KUBELET_PORT, TOKEN = 6443, 10250, "admin"
CONNECTION_ERRORS = OSError, http.client.HTTPException


class APIError(Exception):
    def __init__(self, status, message):
        super().__init__(status, message)
        self.status, self.message = status, message


def timestamp(fraction=""):
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime()) + fraction + "Z"


def in_background(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


class API:
    """The administrator of the control plane in `directory`. Each thread has its own connection."""

    def __init__(self, directory, port=API_PORT):
        self.context = ssl.create_default_context(cafile=os.path.join(directory, "ca.crt"))
        self.port, self.local, self.resources = port, threading.local(), {}

    def send(self, verb, path, body=None, content_type="application/json", accept="application/json", **query):
        # The server closes idle connections.
        if time.monotonic() > getattr(self.local, "expiry", 0):
            self.local.connection = http.client.HTTPSConnection(HOST, self.port, timeout=600, context=self.context)
        self.local.expiry = 0
        self.local.connection.request(verb, path + "?" + urllib.parse.urlencode(query), None if body is None else json.dumps(body).encode(),
                                      {"Authorization": "Bearer " + TOKEN, "Content-Type": content_type, "Accept": accept})
        response = self.local.connection.getresponse()
        if response.status >= 300:
            text = response.read().decode()
            raise APIError(response.status, json.loads(text).get("message") if text.startswith("{") else text)
        return response

    def request(self, *arguments, **options):
        reply = json.load(self.send(*arguments, **options))
        self.local.expiry = time.monotonic() + 30
        return reply

    def discover(self):
        for root in "/api", "/apis":
            for group in self.request("GET", root, accept="application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList")["items"]:
                version = group["versions"][0]
                prefix = os.path.join(root, group["metadata"].get("name", ""), version["version"])
                for resource in version.get("resources", ()):
                    for name in resource["resource"], resource["responseKind"]["kind"]:
                        self.resources.setdefault(name, (prefix, resource["resource"], resource["scope"] == "Namespaced"))

    def path(self, kind, namespace=None, name=None):
        if kind not in self.resources:
            self.discover()
        if kind not in self.resources:
            raise APIError(404, "the server has no " + kind)
        prefix, plural, is_namespaced = self.resources[kind]
        return "/".join(filter(None, [prefix, is_namespaced and namespace and "namespaces/" + namespace, plural, name]))

    def get(self, kind, namespace, name):
        try:
            return self.request("GET", self.path(kind, namespace, name))
        except APIError as error:
            if error.status != 404:
                raise
            return None

    def apply(self, item, namespace=None):
        path = self.path(item["kind"], item["metadata"].get("namespace", namespace), item["metadata"]["name"])
        return self.request("PATCH", path, item, "application/apply-patch+yaml", fieldManager="test", force="true", fieldValidation="Strict")

    def patch(self, kind, namespace, name, patch, strategy="merge"):
        return self.request("PATCH", self.path(kind, namespace, name), patch, "application/%s-patch+json" % strategy, fieldValidation="Strict")

    def delete(self, kind, namespace, name, **options):
        return self.request("DELETE", self.path(kind, namespace, name), options)


class Informer:
    """Keeps `items`, all objects of a kind by namespace and name, and sets the event `changed`. Readers need no lock, because
    the dictionary is replaced and never modified."""

    def __init__(self, api, kind, changed=None):
        self.api, self.path, self.changed, self.items = api, api.path(kind), changed or threading.Event(), {}
        in_background(self.run)

    def run(self):
        while True:
            with contextlib.suppress(APIError, json.JSONDecodeError, *CONNECTION_ERRORS):
                self.follow()
            time.sleep(0.5)

    def follow(self):
        listed = self.api.request("GET", self.path)
        self.items = {key(item): item for item in listed["items"]}
        self.changed.set()
        for event in map(json.loads, self.api.send("GET", self.path, watch=1, resourceVersion=listed["metadata"]["resourceVersion"])):
            if event["type"] == "ERROR":
                return
            items = self.items | {key(event["object"]): event["object"]}
            if event["type"] == "DELETED":
                del items[key(event["object"])]
            self.items = items
            self.changed.set()


def key(item):
    return item["metadata"].get("namespace"), item["metadata"]["name"]
