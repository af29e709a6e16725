"""One process that is the kubelet of all nodes, with their storage driver, proxy and DNS. It knows nothing of the operator.

It emulates six nodes in three zones:

- Containers have private mounts and process ids, no privileges and a read-only root. There are init containers, probes, preStop hooks, grace
  periods, restarts, `kubectl exec` and `kubectl logs`.
- Each pod gets a new address, Services are nftables rules, and a DNS server knows their names.
- Volume claims are directories that belong to a zone, with `fsGroup` and expansion.
- The files of Secrets, ConfigMaps and the downward API are swapped atomically within a second of a change, or when a test allows it.
"""

import itertools
import json
import os
import random
import signal
import sys
import threading
import time

from . import streams
from .api import API, CONNECTION_ERRORS, KUBELET_PORT, APIError, Informer, in_background, timestamp
from .network import HOST, Services
from .pods import Pod
from .volumes import STORAGE_CLASSES, ZONE, Provisioner

ZONES = {"node-%d" % number: "zone-" + "abc"[number % 3] for number in range(6)}


class Kubelet:
    CAPACITY = {"cpu": "256", "memory": "1Ti", "ephemeral-storage": "1Ti", "pods": "110"}

    def __init__(self, directory):
        self.directory, self.api = directory, API(directory)
        for folder in "history", "images", "logs":
            os.makedirs(self.path(folder), exist_ok=True)
        # By UID: the pods that the API server has on our nodes, and what runs them.
        self.assigned, self.pods = {}, {}
        self.sandbox_numbers = itertools.count(random.randrange(30000))
        # Held while a container starts or a volume changes.
        self.starting = threading.Lock()
        self.provisioner, self.services = Provisioner(self.api, self.path("volumes")), Services()
        self.secrets, self.config_maps = Informer(self.api, "secrets"), Informer(self.api, "configmaps")
        self.claims, _ = self.control(self.provisioner.update, "persistentvolumeclaims", "persistentvolumes")

    def path(self, *names):
        return os.path.join(self.directory, *names)

    def run(self):
        in_background(self.services.serve_names)
        in_background(streams.serve, self)
        for item in STORAGE_CLASSES:
            self.api.apply(item)
        for node in ZONES:
            self.register(node)
        self.control(self.services.update, "services", "endpointslices")
        self.control(self.update_pods, "pods")
        while True:
            attempt(self.renew_leases)
            time.sleep(30)

    def control(self, update, *kinds):
        """Calls `update` with all objects of these kinds whenever one changes. Returns the informers."""
        def loop():
            while changed.wait():
                changed.clear()
                if not attempt(update, *(each.items for each in informers)):
                    time.sleep(0.5)
                    changed.set()

        changed = threading.Event()
        informers = [Informer(self.api, kind, changed) for kind in kinds]
        in_background(loop)
        return informers

    def register(self, node):
        labels = {"kubernetes.io/hostname": node, "kubernetes.io/os": "linux", ZONE: ZONES[node], "topology.kubernetes.io/region": "region-1"}
        self.api.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": node, "labels": labels}})
        self.api.patch("nodes", None, node + "/status", {"status": {
            "capacity": self.CAPACITY, "allocatable": self.CAPACITY, "addresses": [{"type": "InternalIP", "address": HOST}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": KUBELET_PORT}},
            "conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": timestamp(), "lastTransitionTime": timestamp()}]}})

    def renew_leases(self):
        for node in ZONES:
            self.api.apply({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": node},
                            "spec": {"holderIdentity": node, "leaseDurationSeconds": 120, "renewTime": timestamp(".000000")}}, "kube-node-lease")

    def update_pods(self, items):
        self.assigned = {item["metadata"]["uid"]: item for item in items.values() if item["spec"].get("nodeName") in ZONES}
        added = {uid: Pod(self, item) for uid, item in self.assigned.items() if uid not in self.pods}
        for uid, pod in (self.pods | added).items():
            pod.update(self.assigned.get(uid))
        self.pods = {uid: pod for uid, pod in (self.pods | added).items() if uid in self.assigned}
        for pod in added.values():
            in_background(pod.run, next(self.sandbox_numbers))

    def record(self, namespace, *event):
        with open(self.path("history", namespace), "a") as file:
            file.write(json.dumps([time.time(), *event]) + "\n")

    def container(self, namespace, name, container=None):
        for pod in self.pods.values():
            if (pod.namespace, pod.name) == (namespace, name) and pod.container(container).process:
                return pod.container(container)
        raise LookupError("the container of %s has not started" % name)

    def execute(self, namespace, pod, container, command):
        return self.container(namespace, pod, container).process.execute(command, 500)

    def kill(self, namespace, pod, number):
        with self.starting:
            process = self.container(namespace, pod).process
        process.send_signal(number)
        if number == signal.SIGKILL:
            process.wait()

    def wipe(self, *volumes):
        paths = set(map(self.provisioner.path, volumes))
        with self.starting:
            processes = [each.process for pod in self.pods.values() if paths & {volume.path for volume in pod.volumes.values()}
                         for each in pod.init_containers + pod.containers if each.process]
            for process in processes:
                process.send_signal(signal.SIGKILL)
            for process in processes:
                process.wait()
            for volume in volumes:
                self.provisioner.wipe(volume)


def attempt(function, *arguments):
    try:
        function(*arguments)
        return True
    except (APIError, *CONNECTION_ERRORS) as error:
        print(timestamp(), function.__qualname__, repr(error), flush=True)
        return False


if __name__ == "__main__":
    os.umask(0o022)
    Kubelet(sys.argv[1]).run()
