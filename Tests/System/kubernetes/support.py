"""What the tests share: a Kubernetes namespace for each, and access to its objects, containers and volumes."""

import collections
import copy
import datetime
import glob
import json
import os
import secrets
import shutil
import threading
import time
from signal import SIGKILL

import yaml

from ..harness import run
from ..harness import wait as wait_eagerly
from ..harness.site import Site
from . import control_plane, images
from .api import API, KUBELET_PORT

# `what` is start, ready, unready, terminate or stop. Init containers have no events.
Event = collections.namedtuple("Event", "time pod uid container what image")


def wait(condition, what, seconds=60):
    """Polls slowly enough for conditions that ask the API server."""
    return wait_eagerly(lambda: condition() or time.sleep(0.2), what, seconds)


class Journal:
    """A growing file with a JSON value on each line."""

    def __init__(self, path, decode, offset=0):
        self.path, self.decode, self.offset, self.entries, self.lock = path, decode, offset, [], threading.Lock()

    def read(self):
        with self.lock, open(self.path, "a+b") as file:
            file.seek(self.offset)
            for line in file:
                if not line.endswith(b"\n"):
                    break
                self.offset += len(line)
                self.entries.append(self.decode(json.loads(line)))
            return list(self.entries)


class Environment:
    """The clients of the control plane and the kubelet that run in `directory`."""

    def __init__(self, directory):
        self.directory, self.api, self.kubelet = directory, API(directory), API(directory, KUBELET_PORT)
        self.audit = Journal(self.path("audit"), offset=os.path.getsize(self.path("audit")), decode=lambda event: event | {
            "time": datetime.datetime.fromisoformat(event["requestReceivedTimestamp"]).timestamp()})

    def path(self, *names):
        return os.path.join(self.directory, *names)

    def delete_namespace(self, namespace):
        self.api.delete("namespaces", None, namespace)
        self.api.delete("pods", namespace, None, gracePeriodSeconds=0)


class Namespace(Site):
    """A site with a new Kubernetes namespace, which enforces the restricted Pod Security Standard. A `kind` is a plural, such as "pods"."""

    operator_image = "local" + os.path.abspath(images.PROGRAMS["skein-operator"])

    def __init__(self, site, environment):
        super().__init__(site.dir, site.cleanup, site.is_long)
        self.environment, self.api, self.namespace = environment, environment.api, "test-" + secrets.token_hex(3)
        self.apply({"apiVersion": "v1", "kind": "Namespace",
                    "metadata": {"name": self.namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.cleanup.push(self.close)
        wait(lambda: self.get("serviceaccounts", "default"), "the namespace has its service account")

    def close(self, failure, *_):
        if failure:
            self.file("objects.yaml", self.kubectl("get", "all,pvc,configmaps,pdb", "-o", "yaml", code=None))
            self.file("clusters.yaml", self.kubectl("get", "skeinclusters", "-o", "yaml", code=None))
            self.file("events", self.kubectl("events", code=None))
            self.file("history", "".join("%s\n" % (event,) for event in self.history()))
            for log in glob.glob(self.environment.path("logs", self.namespace + "_*")):
                shutil.copy(log, self.dir)
        self.environment.delete_namespace(self.namespace)

    def within(self, namespace):
        """A view of another namespace, which it neither creates nor deletes."""
        view = copy.copy(self)
        view.namespace = namespace
        return view

    @property
    def env(self):
        """The variables with which a shell finds kubectl, and kubectl this namespace."""
        name = "kubeconfig-" + self.namespace
        if not os.path.exists(self.path(name)):
            self.file(name, control_plane.kubeconfig(self.environment.directory, self.namespace))
        return control_plane.kubectl_variables(self.environment.directory) | {"KUBECONFIG": self.path(name)}

    def kubectl(self, *words, **options):
        return run("kubectl", *words, env=self.env, **options)

    def apply(self, source):
        """Applies an object, or the documents of a YAML text, on the server's side. Returns the last."""
        return [self.api.apply(item, self.namespace) for item in (yaml.safe_load_all(source) if isinstance(source, str) else [source]) if item][-1]

    def get(self, kind, name):
        return self.api.get(kind, self.namespace, name)

    def list(self, kind, **query):
        return self.api.request("GET", self.api.path(kind, self.namespace), **query)["items"]

    def patch(self, kind, name, patch):
        return self.api.patch(kind, self.namespace, name, patch)

    def delete(self, kind, name, **options):
        return self.api.delete(kind, self.namespace, name, **options)

    def evict(self, pod):
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        return self.api.request("POST", self.api.path("pods", self.namespace, pod + "/eviction"), eviction)

    def exec(self, pod, *command, code=0, container=None):
        """Returns the command's output, after checking its exit code."""
        result, output = self.environment.kubelet.request("POST", "/run", [self.namespace, pod, container, [*map(str, command)]])
        assert code in (None, result), "%s ended with %d:\n%s" % (command, result, output)
        return output

    def logs(self, pod, container=None):
        """The output of all runs of all pods of this name, which may be a pattern."""
        text = ""
        for path in sorted(glob.glob(self.environment.path("logs", "%s_%s_%s.log" % (self.namespace, pod, container or "*")))):
            with open(path, errors="replace") as file:
                text += file.read()
        return text

    def kill(self, pod, signal=SIGKILL):
        """Signals the main process of the pod's first container. After SIGKILL it restarts at once."""
        self.environment.kubelet.request("POST", "/kill", [self.namespace, pod, signal])

    def volume(self, claim):
        return self.environment.path("volumes", self.get("persistentvolumeclaims", claim)["spec"]["volumeName"])

    def wipe(self, *claims):
        """Kills the containers that use these claims, and empties all their volumes before any restarts."""
        self.environment.kubelet.request("POST", "/wipe", [os.path.basename(self.volume(claim)) for claim in claims])

    def history(self):
        return Journal(self.environment.path("history", self.namespace), Event._make).read()

    def audit(self):
        """The audit events of all service accounts in all namespaces, each with its `time`."""
        return self.environment.audit.read()
