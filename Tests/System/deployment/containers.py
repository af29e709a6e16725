"""Containers without an engine: umoci unpacks an OCI archive, and crun runs it with the restrictions of conf/docker/node.yaml."""

import copy
import ctypes
import itertools
import json
import os
import subprocess
import tarfile

from ..harness.nodes import spawn

GATEWAY_ADDRESS = "10.0.0.254"  # where containers reach this process


def run(*command):
    subprocess.run(command, check=True)


def isolate(hosts):
    """Gives this process mounts and a network of its own, with a network namespace for each of `hosts`, a dictionary of addresses
    by name. All of it vanishes with the process. Call it before any thread starts."""
    new_mounts, new_network = 0x20000, 0x40000000  # CLONE_NEWNS, CLONE_NEWNET
    if ctypes.CDLL(None, use_errno=True).unshare(new_mounts | new_network) != 0:
        raise SystemExit("unshare: " + os.strerror(ctypes.get_errno()))
    run("mount", "--make-rprivate", "/")
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/run/netns")
    # crun refuses a machine with both versions of cgroups, even if it is told to use none.
    run("mount", "-t", "tmpfs", "tmpfs", "/sys/fs/cgroup")
    commands = ["link set lo up", "link add bridge0 up type bridge", "address add %s/24 dev bridge0" % GATEWAY_ADDRESS]
    for name, address in hosts.items():
        commands += ["netns add " + name, "link add %s up master bridge0 type veth peer eth0 netns %s" % (name, name)]
        commands += ["-n %s %s" % (name, command) for command in
                     ("link set lo up", "link set eth0 up", "address add %s/24 dev eth0" % address)]
    for command in commands:
        run("ip", *command.split())


class Image:
    """`settings` has the image's Entrypoint, Cmd, User and so on, and `layers` the digests of its uncompressed layers."""

    def __init__(self, archive, directory, cleanup):
        self.directory, self.cleanup, self.numbers = directory, cleanup, itertools.count()
        self.root = directory / "unpacked/rootfs"
        self.runtime = ["crun", "--root", directory / "state", "--cgroup-manager", "disabled"]
        layout = directory / "layout"
        with tarfile.open(archive) as file:
            file.extractall(layout)

        def blob(descriptor):
            return json.loads((layout / "blobs" / descriptor["digest"].replace(":", "/")).read_text())

        manifest, = json.loads((layout / "index.json").read_text())["manifests"]
        description = blob(blob(manifest)["config"])
        self.settings, self.layers = description["config"], description["rootfs"]["diff_ids"]
        run("umoci", "unpack", "--image", "%s:%s" % (layout, manifest["annotations"]["org.opencontainers.image.ref.name"]), self.root.parent)
        # umoci has derived the user, the environment and the working directory from the image.
        self.specification = json.loads((self.root.parent / "config.json").read_text())

    def volume(self, name, path):
        """A new directory with the owner and mode of `path` in the image, as an engine makes a named volume."""
        run("cp", "-a", str(self.root) + path, self.directory / name)
        return self.directory / name

    def start(self, host, *arguments, mounts, entrypoint=None, environment=None):
        """Starts a container in the network namespace `host`. `mounts` has sources by mount point."""
        name = "%s-%d" % (host, next(self.numbers))
        specification = copy.deepcopy(self.specification)
        process, linux = specification["process"], specification["linux"]
        process.update(args=entrypoint or self.settings["Entrypoint"] + list(arguments or self.settings["Cmd"]),
                       terminal=False, capabilities={}, noNewPrivileges=True, rlimits=[])
        process["env"] += map("=".join, (environment or {}).items())
        linux.pop("resources", None)
        linux["namespaces"] = [{"type": kind} for kind in ("pid", "ipc", "uts", "mount")] + [{"type": "network", "path": "/run/netns/" + host}]
        specification.update(hostname=host, root={"path": str(self.root), "readonly": True})
        specification["mounts"] = [mount for mount in specification["mounts"] if mount["destination"] not in [*mounts, "/sys/fs/cgroup"]]
        specification["mounts"] += [{"destination": path, "source": str(source), "type": "bind", "options": ["bind"]}
                                    for path, source in mounts.items()]
        bundle = self.directory / name
        bundle.mkdir()
        (bundle / "config.json").write_text(json.dumps(specification))
        return Container(self.runtime, bundle, process, self.cleanup)


class Container:
    def __init__(self, runtime, bundle, settings, cleanup):
        self.runtime, self.name, self.log, self.settings = runtime, bundle.name, bundle / "output", settings
        with open(self.log, "w") as log:
            self.process = spawn(cleanup, *runtime, "run", "--bundle", bundle, self.name, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        cleanup.callback(self.send_signal, "KILL")

    def send_signal(self, name):
        if self.process.poll() is None:
            subprocess.run([*self.runtime, "kill", self.name, name], check=False)

    def wait(self):
        """Returns the exit code and the output."""
        return self.process.wait(300), self.log.read_text(errors="replace")

    def execute(self, *command):
        """Like `docker exec`. Returns the exit code and the output."""
        # By default, crun would run it as root.
        process = self.log.with_name("process.json")
        process.write_text(json.dumps(self.settings | {"args": command}))
        done = subprocess.run([*self.runtime, "exec", "--process", process, self.name], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, errors="replace", timeout=300, check=False)
        return done.returncode, done.stdout
