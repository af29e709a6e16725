"""Makes the packages from the programs under test, installs the Debian package into a temporary root, and runs a node
from it. Needs root or sudo."""

import glob
import gzip
import os
import pathlib
import re
import shutil
import subprocess
import tarfile

from ..harness import ROOT, SERVER
from ..harness.marks import slow
from ..harness.nodes import free_base_port, spawn, wait_until_answering
from ..harness.resp import call

AS_ROOT = [] if os.geteuid() == 0 else ["sudo"]
PROGRAMS = "skein", "skein-server", "skein-gateway", "skein-s3", "skein-operator"


def output(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, **options).stdout


def install(package, root):
    # With this machine's list of packages, so that dpkg checks the dependencies.
    for path in "var/lib/dpkg/status", "etc/passwd", "etc/group", "etc/login.defs":
        os.makedirs(os.path.dirname(os.path.join(root, path)), exist_ok=True)
        shutil.copy("/" + path, os.path.join(root, path))
    dpkg(root, "--install", package)


def dpkg(root, *arguments):
    done = subprocess.run([*AS_ROOT, "dpkg", "--root", root, "--force-script-chrootless", "--path-include=*", *arguments],
                          capture_output=True, text=True)
    assert done.returncode == 0, "dpkg %s %s" % (arguments[0], done.stderr[-1000:] if done.returncode else "")


@slow
def test_accounts(work):
    """An earlier installation by hand may have left only the user, or only its group."""
    for file, line in ("group", "skein:x:777:"), ("passwd", "skein:x:777:1::/:/bin/false"):
        root = "%s/only-%s" % (work, file)
        os.makedirs(root + "/etc/skein")
        for name in "passwd", "group", "skein/skein.conf":
            pathlib.Path(root, "etc", name).write_text(line + "\n" if name == file else "")
        done = subprocess.run([*AS_ROOT, "env", "DPKG_ROOT=" + root, "sh", ROOT + "/conf/debian/postinst", "configure"], stdout=subprocess.DEVNULL)
        group = "skein:x:%d:" % os.stat(root + "/etc/skein/skein.conf").st_gid
        assert done.returncode == 0 and group in output("cat", root + "/etc/group") and "skein:" in output("cat", root + "/etc/passwd"), \
            "with skein only in /etc/%s, the service can read its configuration" % file


@slow
def test_package(site, work):
    root = work + "/root"
    output(ROOT + "/scripts/build", "--package", work, env=dict(os.environ, SKEIN_SERVER=SERVER))
    with tarfile.open(*glob.glob(work + "/*.tar.gz")) as archive:
        names = {name.partition("/")[2] for name in archive.getnames()}
    assert {"bin/" + name for name in PROGRAMS} | {"skein.conf", "skein-server.service"} <= names, \
        "the tarball has the programs, the configuration and the unit"

    install(*glob.glob(work + "/*.deb"), root)
    assert set(os.listdir(root + "/usr/bin")) == set(PROGRAMS), "the Debian package has the programs"
    version = output(SERVER, "--version").split()[1]
    for name in PROGRAMS:
        assert output(root + "/usr/bin/" + name, "--version").split()[:2] == [name, version], name + " tells its version"
    assert "\nskein:" in output("cat", root + "/etc/passwd"), "the user exists"
    notices = output("cat", root + "/usr/share/doc/skein/copyright")
    assert all(text in notices for text in ("Foundation", "Runtime Library Exception", "Unicode, Inc.", "BoringSSL", "Yann Collet")), \
        "the notices cover the Swift runtime, ICU, BoringSSL and xxHash"
    with gzip.open(root + "/usr/share/man/man1/skein-recover.1.gz", "rt") as page:
        assert "skip\\-command" in page.read(), "a subcommand's manual page lists its options"
    assert "recover" in output("cat", root + "/usr/share/bash-completion/completions/skein"), "bash completes subcommands"

    unit = output("cat", root + "/lib/systemd/system/skein-server.service")
    program, configuration = re.search(r"^ExecStart=(.*)", unit, re.M)[1].split()
    with open(work + "/skein.conf", "w") as copy:
        packaged = output(*AS_ROOT, "cat", root + configuration)
        copy.write(packaged)
    assert re.findall(r"^\w.*", packaged, re.M) == ["dir /var/lib/skein"], "all other directives follow the defaults"
    port = free_base_port(1)
    spawn(site.cleanup, root + program, work + "/skein.conf", "--port", str(port), "--dir", work + "/data",
          stdout=subprocess.DEVNULL)
    wait_until_answering(port)
    assert call(port, "SET", "k", "v") == b"+OK", "the unit's command starts a node that takes writes"
    assert "HEALTHY" in output(root + "/usr/bin/skein", "status", "-p", str(port)), "skein status reaches it"

    dpkg(root, "--remove", "skein")
    assert not os.path.exists(root + program) and os.path.exists(root + configuration), "removal keeps the configuration"
