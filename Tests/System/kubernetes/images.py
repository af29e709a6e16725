"""Images without a registry: this machine's libraries and tools, with the files that conf/docker/Dockerfile adds.

    skein:TAG                       the programs under test; the registry is ignored
    skein:previous                  the programs of the previous release
    skein:crashing                  the server and the operator exit with 1
    skein:missing, an unknown name  cannot be pulled
    local/PATH                      the program /PATH replaces the one of that name
"""

import os
import shutil

from ..harness import PREVIOUS, ROOT, SERVER
from .volumes import Waiting, write_file

PROGRAMS = {name: os.path.join(os.path.dirname(SERVER), name) for name in ("skein", "skein-gateway", "skein-s3", "skein-operator")}
PROGRAMS = {name: os.environ.get(name.upper().replace("-", "_")) or path for name, path in PROGRAMS.items()} | {"skein-server": SERVER}
DOCKER = os.path.join(ROOT, "conf/docker")
BASE = [path for path in ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/opt", "/dev", "/sys", "/etc/alternatives", "/etc/ld.so.cache", "/etc/ssl")
        if os.path.exists(path)]
USER, WORKING_DIRECTORY = 1000, "/data"
ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": WORKING_DIRECTORY}


class Image:
    entrypoint, arguments = ["entrypoint"], ["skein-server"]

    def __init__(self, reference):
        name, _, self.tag = os.path.basename(reference).partition(":")
        scripts = {entry.name: entry.path for entry in os.scandir(DOCKER) if os.access(entry, os.X_OK)}
        local = {name: reference.removeprefix("local").partition(":")[0]} if reference.startswith("local/") else {}
        programs = {program: os.path.join(PREVIOUS, program) for program in PROGRAMS} if self.tag == "previous" else PROGRAMS
        self.programs = {program: path for program, path in (programs | scripts | local).items() if os.path.isfile(path)}
        if name not in self.programs or self.tag == "missing":
            raise Waiting("ImagePullBackOff", 'Back-off pulling image "%s"' % reference)

    def unpack(self, root, cache):
        """Fills the directory `root`. Returns what must be mounted in it, as sources by mount point."""
        for folder in "/proc", "/tmp", "/data", "/secret", "/etc/skein", "/.local/bin":
            os.makedirs(root + folder)
        os.chmod(root + "/tmp", 0o1777)
        for folder in "/data", "/secret":
            os.chown(root + folder, USER, USER)
        shutil.copy(os.path.join(DOCKER, "skein.conf"), root + "/etc/skein")
        write_file(root + "/etc/passwd", b"skein:x:%d:%d::/data:/usr/sbin/nologin\n" % (USER, USER))
        for name, path in self.programs.items():
            if self.tag == "crashing" and name in ("skein-server", "skein-operator"):
                write_file(root + "/.local/bin/" + name, b"#!/bin/sh\necho this image is broken\nexit 1\n", 0o755)
                continue
            # A copy, so that the program can be rebuilt while it runs.
            copy = os.path.join(cache, "%s-%d" % (name, os.stat(path).st_mtime_ns))
            if not os.path.exists(copy):
                os.chmod(shutil.copyfile(path, copy), 0o755)
            os.link(copy, root + "/.local/bin/" + name)
        return {path: path for path in BASE} | {"/usr/local": root + "/.local"}
