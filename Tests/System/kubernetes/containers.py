"""One run of a container: a process with its own root, mounts and process ids, and without privileges."""

import contextlib
import http.client
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import threading

from . import images, network
from .api import CONNECTION_ERRORS, in_background
from .volumes import Waiting, downward_value, referenced_data, write_file

# Arguments: the root, ro or rw, and the command. It prints its process id, as the kubelet sees it, once it can be entered.
LAUNCH = """read -r pid _ </proc/self/stat
root=$1 access=$2
shift 2
mount --no-mtab --all --fstab "$root/etc/fstab"
mount --no-mtab -o "remount,bind,$access" "$root"
exec chroot "$root" sh -c 'echo "$0" && exec "$@" >&2' "$pid" "$@"
"""


class Process:
    """Starts the container `spec` of a pod, or raises `Waiting`."""

    def __init__(self, pod, spec):
        self.pod, self.spec, self.ended, self.was_killed = pod, spec, threading.Event(), False
        image, variables = images.Image(spec["image"]), environment(pod, spec)
        security = pod.spec["securityContext"] | spec.get("securityContext", {})
        group = security.get("runAsGroup", images.USER)
        self.prefix = ["setpriv", "--reuid=%d" % security.get("runAsUser", images.USER), "--regid=%d" % group,
                       "--groups=%d" % security.get("fsGroup", group), "--no-new-privs", "--bounding-set=-all",
                       "env", "-i", "-C", spec.get("workingDir", images.WORKING_DIRECTORY), *map("=".join, variables.items())]
        command = spec.get("command", image.entrypoint) + spec.get("args", [] if "command" in spec else image.arguments)
        with open(pod.log(spec["name"]), "a") as log:
            self.log_offset = log.tell()
            self.parent = subprocess.Popen(
                [*pod.sandbox.enter, "unshare", "--mount", "--pid", "--fork", "sh", "-ec", LAUNCH, "launch", self.make_root(image),
                 "ro" if security.get("readOnlyRootFilesystem") else "rw", *self.prefix, *(expand(word, variables) for word in command)],
                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, env=images.ENVIRONMENT)
        with self.parent.stdout as pipe:
            self.pid = int(pipe.readline() or 0)
        if not self.pid:
            raise Waiting("RunContainerError", "mounting failed with %d; see the log" % self.parent.wait())
        in_background(self.wait)

    def make_root(self, image):
        root = os.path.join(self.pod.directory, "roots", self.spec["name"])
        shutil.rmtree(root, ignore_errors=True)
        mounts = {target: (source, "ro") for target, source in image.unpack(root, self.pod.kubelet.path("images")).items()}
        for name, text in (network.resolver_files(self.pod.namespace) | {"hosts": self.pod.hosts()}).items():
            write_file(root + "/etc/" + name, text.encode())
        volumes = {}
        for mount in sorted(self.spec.get("volumeMounts", ()), key=lambda each: each["mountPath"]):
            volume, target = self.pod.volumes[mount["name"]], mount["mountPath"].rstrip("/")
            source = os.path.realpath(os.path.join(volume.path, mount.get("subPath", "")))
            if not os.path.exists(source):
                os.makedirs(source)
                shutil.copymode(volume.path, source)
            if outer := max((path for path in volumes if target.startswith(path + "/")), default=None):
                make_mount_point(volumes[outer][0] + target.removeprefix(outer), source)
            volumes[target] = source, "ro" if volume.is_projected or mount.get("readOnly") else "rw"
        table = f"{root} {root} none bind\nproc {root}/proc proc defaults\n"
        for target, (source, access) in (mounts | volumes).items():
            make_mount_point(root + target, source)
            table += f"{source} {root}{target} none bind,{access}\n"
        write_file(root + "/etc/fstab", table.encode())
        return root

    def wait(self):
        """Returns the exit code."""
        code = self.parent.wait()
        self.ended.set()
        return 128 + signal.SIGKILL if self.was_killed else code if code >= 0 else 128 - code

    def send_signal(self, number):
        if not self.ended.is_set():
            self.was_killed |= number == signal.SIGKILL
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def spawn(self, command, stdin=subprocess.DEVNULL, stderr=subprocess.STDOUT):
        return subprocess.Popen(["nsenter", "--target", str(self.pid), "--mount", "--pid", "--net", "--uts", "--root", *self.prefix, *command],
                                stdin=stdin, stdout=subprocess.PIPE, stderr=stderr, env=images.ENVIRONMENT, process_group=0)

    def execute(self, command, seconds):
        """Returns the command's exit code and output."""
        child = self.spawn(command)
        try:
            output, _ = child.communicate(timeout=seconds)
        except subprocess.TimeoutExpired:
            # nsenter survives to reap its child, without which the container could not end.
            subprocess.run(["pkill", "-KILL", "--parent", str(child.pid)])
            child.wait()
            return 1, "timed out"
        return child.returncode, output.decode(errors="replace")

    def perform(self, handler, seconds):
        """Whether a probe or a hook succeeds."""
        if "exec" in handler:
            return self.execute(handler["exec"]["command"], seconds)[0] == 0
        if "sleep" in handler:
            return not self.ended.wait(handler["sleep"]["seconds"])
        target = handler.get("tcpSocket") or handler["httpGet"]
        ports = {port.get("name"): port["containerPort"] for port in self.spec.get("ports", ())}
        address = self.pod.sandbox.address, ports.get(target["port"], target["port"])
        with contextlib.suppress(*CONNECTION_ERRORS), contextlib.closing(http.client.HTTPConnection(*address)) as connection:
            connection.sock = socket.create_connection(address, seconds)
            if "tcpSocket" in handler:
                return True
            if target["scheme"] == "HTTPS":
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
                connection.sock = context.wrap_socket(connection.sock)
            connection.request("GET", target["path"], headers={each["name"]: each["value"] for each in target.get("httpHeaders", ())})
            return 200 <= connection.getresponse().status < 400
        return False


def make_mount_point(path, source):
    if os.path.isdir(source):
        os.makedirs(path, exist_ok=True)
    elif not os.path.exists(path):
        write_file(path, b"")


def environment(pod, spec):
    variables = {"KUBERNETES_SERVICE_HOST": network.API_SERVICE, "KUBERNETES_SERVICE_PORT": "443"}
    for source in spec.get("envFrom", ()):
        kind = "secret" if "secretRef" in source else "configMap"
        variables |= {source.get("prefix", "") + name: value.decode() for name, value in referenced_data(pod, kind, source[kind + "Ref"]).items()}
    for variable in spec.get("env", ()):
        name, source = variable["name"], variable.get("valueFrom", {})
        if reference := source.get("secretKeyRef") or source.get("configMapKeyRef"):
            data = referenced_data(pod, "secret" if "secretKeyRef" in source else "configMap", reference, [reference["key"]])
            if reference["key"] in data:
                variables[name] = data[reference["key"]].decode()
        else:
            variables[name] = downward_value(pod, source, spec["name"]) if source else expand(variable.get("value", ""), variables)
    return images.ENVIRONMENT | {"HOSTNAME": pod.hostname} | variables


def expand(text, variables):
    """Replaces $(NAME) if it is defined, and $$ with $."""
    return re.sub(r"\$\$|\$\(([^)]*)\)", lambda match: "$" if match[0] == "$$" else variables.get(match[1], match[0]), text)
