"""Volumes as directories: a provisioner for claims, and the files of ConfigMaps, Secrets, tokens and the downward API."""

import base64
import json
import os
import re
import shutil
import tempfile
import time

from .api import key

DRIVER, ZONE = "directories.test.skein.dev", "topology.kubernetes.io/zone"
STORAGE_CLASSES = [{
    "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": DRIVER, "volumeBindingMode": "WaitForFirstConsumer",
    "metadata": {"name": name, "annotations": {"storageclass.kubernetes.io/is-default-class": json.dumps(name == "standard")}},
    "allowVolumeExpansion": name == "standard"} for name in ("standard", "fixed")]


class Waiting(Exception):
    """A container cannot start yet. The arguments are the reason and the message for its status."""


class Provisioner:
    """Its volumes belong to a zone, like a cloud's disks. Their size is not enforced."""

    def __init__(self, api, directory):
        self.api, self.directory = api, directory

    def path(self, volume):
        return os.path.join(self.directory, volume)

    def update(self, claims, volumes):
        for claim in claims.values():
            name, size = "pvc-" + claim["metadata"]["uid"], claim["spec"]["resources"]["requests"]
            node = claim["metadata"].get("annotations", {}).get("volume.kubernetes.io/selected-node")
            if node and "volumeName" not in claim["spec"] and (None, name) not in volumes:
                self.create(name, claim, self.api.get("nodes", None, node)["metadata"]["labels"][ZONE])
            elif claim["status"].get("capacity", size) != size:
                self.api.patch("persistentvolumes", None, claim["spec"]["volumeName"], {"spec": {"capacity": size}})
                self.api.patch("persistentvolumeclaims", key(claim)[0], key(claim)[1] + "/status", {"status": {"capacity": size}})
        for (_, name), volume in volumes.items():
            is_released = volume["status"]["phase"] == "Released" and volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
            if is_released and os.path.exists(self.path(name)):
                self.api.delete("persistentvolumes", None, name)
                shutil.rmtree(self.path(name))

    def create(self, name, claim, zone):
        self.format(name)
        self.api.apply({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": DRIVER}},
            "spec": {"capacity": claim["spec"]["resources"]["requests"], "accessModes": claim["spec"]["accessModes"],
                     "storageClassName": claim["spec"]["storageClassName"], "persistentVolumeReclaimPolicy": "Delete",
                     "claimRef": {field: claim["metadata"][field] for field in ("namespace", "name", "uid")},
                     "csi": {"driver": DRIVER, "volumeHandle": name},
                     "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]}]}}}})

    def format(self, volume):
        """A new ext4 volume is not empty."""
        os.makedirs(os.path.join(self.path(volume), "lost+found"), exist_ok=True)

    def wipe(self, volume):
        shutil.rmtree(self.path(volume))
        self.format(volume)


class Volume:
    """One of a pod's volumes. `update` makes it available at `path`."""

    def __init__(self, pod, spec):
        self.pod, self.path = pod, os.path.join(pod.directory, "volumes", spec["name"])
        self.kind, = spec.keys() - {"name"}
        self.spec, self.group = spec[self.kind], pod.spec["securityContext"].get("fsGroup")
        self.is_projected = self.kind in ("projected", "configMap", "secret", "downwardAPI")
        self.files, self.token, self.token_renewal = None, None, 0

    def update(self):
        if self.is_projected:
            sources = self.spec.get("sources", [{self.kind: self.spec}])
            self.write({item["path"]: (data, item.get("mode", self.spec["defaultMode"]))
                        for source in sources for kind, spec in source.items() for item, data in self.project(kind, spec)})
            return
        if self.kind == "persistentVolumeClaim":
            claim = self.pod.kubelet.claims.items.get((self.pod.namespace, self.spec["claimName"]))
            if not claim or "volumeName" not in claim["spec"]:
                raise Waiting("ContainerCreating", "the claim is not bound")
            self.path = self.pod.kubelet.provisioner.path(claim["spec"]["volumeName"])
        elif self.kind == "emptyDir":
            os.makedirs(self.path, exist_ok=True)
            os.chmod(self.path, 0o777)
        if not os.path.isdir(self.path):
            raise Waiting("ContainerCreating", "cannot mount the " + self.kind)
        if self.group is not None and os.stat(self.path).st_gid != self.group:
            for folder, _, _ in os.walk(self.path):
                os.chown(folder, 0, self.group)
                os.chmod(folder, os.stat(folder).st_mode | 0o2770)

    def project(self, kind, spec):
        """Pairs of an item, which has a path and perhaps a mode, and its contents."""
        if kind == "downwardAPI":
            return [(item, downward_value(self.pod, item).encode()) for item in spec["items"]]
        if kind == "serviceAccountToken":
            if time.monotonic() > self.token_renewal:
                self.token, self.token_renewal = self.pod.request_token(spec), time.monotonic() + 0.8 * spec["expirationSeconds"]
            return [(spec, self.token.encode())]
        data = referenced_data(self.pod, kind, spec, [item["key"] for item in spec.get("items", ())], "ContainerCreating")
        return [(item, data[item["key"]]) for item in spec.get("items") or [{"key": name, "path": name} for name in data] if item["key"] in data]

    def write(self, files):
        """Replaces all files at once, as a kubelet does: each is a link into ..data, which is a link to the current version."""
        if files == self.files:
            return
        os.makedirs(self.path, exist_ok=True)
        version = tempfile.mkdtemp(prefix="..", dir=self.path)
        os.chmod(version, 0o755)
        for name, (data, mode) in files.items():
            path = write_file(os.path.join(version, name), data, mode if self.group is None else mode | 0o440)
            os.chown(path, 0, self.group or 0)
        os.symlink(os.path.basename(version), self.path + "/..data_tmp")
        os.replace(self.path + "/..data_tmp", self.path + "/..data")
        present, wanted = set(os.listdir(self.path)) - {"..data", os.path.basename(version)}, set(os.listdir(version))
        for name in wanted - present:
            os.symlink("..data/" + name, os.path.join(self.path, name))
        for name in present - wanted:
            (shutil.rmtree if name.startswith("..") else os.remove)(os.path.join(self.path, name))
        self.files = files


def write_file(path, data, mode=0o644):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(data)
    os.chmod(path, mode)
    return path


def referenced_data(pod, kind, reference, keys=(), reason="CreateContainerConfigError"):
    """The contents of a "secret" or a "configMap". It must exist and have the `keys`, unless the reference is optional."""
    name = reference.get("name") or reference["secretName"]
    item = (pod.kubelet.secrets if kind == "secret" else pod.kubelet.config_maps).items.get((pod.namespace, name), {})
    data = {field: base64.b64decode(value) if kind == "secret" else value.encode() for field, value in item.get("data", {}).items()}
    if not reference.get("optional") and (not item or keys - data.keys()):
        raise Waiting(reason, '%s "%s" %s' % (kind, name, "lacks " + ", ".join(keys - data.keys()) if item else "not found"))
    return data


def downward_value(pod, source, container=None):
    if reference := source.get("resourceFieldRef"):
        bound, resource = reference["resource"].split(".")
        default = pod.kubelet.CAPACITY[resource] if bound == "limits" else "0"
        amount = pod.container(reference.get("containerName", container)).spec["resources"].get(bound, {}).get(resource, default)
        return str(-(-thousandths(amount) // (thousandths(reference["divisor"]) or 1000)))
    section, field, subscript = re.fullmatch(r"(\w+)\.(\w+)(?:\['(.*)'])?", source["fieldRef"]["fieldPath"]).groups()
    value = (pod.addresses if section == "status" else pod.item[section]).get(field, {})
    if subscript:
        return value.get(subscript, "")
    return value if isinstance(value, str) else "\n".join("%s=%s" % (name, json.dumps(text)) for name, text in sorted(value.items()))


def thousandths(quantity):
    """Of a quantity in canonical form, such as 500m or 2Gi."""
    number, prefix, binary = re.fullmatch(r"(\d+)([mkKMGT]?)(i?)", quantity).groups()
    return int(number) * (1 if prefix == "m" else 1000 * (1024 if binary else 1000) ** ["", "K", "M", "G", "T"].index(prefix.upper()))
