"""Runs the commands of docs/operating/tutorial.md as they are printed, with the Debian package, on four imitated machines. Each has its own
network, and its own changes to /etc, /usr and /var. Only ssh, scp, cron and systemd are replaced. Needs root or sudo."""

import glob
import os
import pathlib
import re
import shutil
import subprocess
import sys

from ..harness import ROOT, SERVER, SLOWDOWN, run
from ..harness.marks import slow
from .test_debian import AS_ROOT

ADMIN, NODES = "10.0.0.4", ["10.0.0.1", "10.0.0.2", "10.0.0.3"]

# Lives as long as the machine. $0 is its directory.
BOOT = """for folder in etc usr var; do
    mkdir "$0/$folder" "$0/$folder.work"
    mount -t overlay overlay -o "lowerdir=/$folder,upperdir=$0/$folder,workdir=$0/$folder.work" "/$folder"
done
mount -t tmpfs tmpfs /run
# Without lists of packages, apt downloads nothing.
mount -t tmpfs tmpfs /var/lib/apt/lists
echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/no-syncs
mkdir -p /etc/cron.d
echo $$ >"$0/pid"
echo
exec cat"""

PROGRAMS = {
    "ssh": """#!/bin/sh
machine=$(dirname "$0")/../$1
shift
HOME=$(realpath "$machine/files") exec nsenter --target "$(cat "$machine/pid")" --mount --net sh -c "umask 022; cd; $*"
""",
    "scp": """#!/bin/sh -e
for target; do :; done
folder=${target#*:}
while [ $# -gt 1 ]; do
    tar -C "$(dirname "$1")" -c "$(basename "$1")" | ssh "${target%:*}" tar -x -C "${folder:-.}"
    shift
done
""",
    # Like systemd, it runs the unit's command as its user, with a read-only /etc, and waits for READY=1.
    "systemctl": "#!" + sys.executable + """
import os, pathlib, re, select, signal, socket, subprocess, sys
settings = re.findall(r"(?m)^(\\w+)=(.*)", pathlib.Path("/lib/systemd/system/%s.service" % sys.argv[-1]).read_text().replace("%N", sys.argv[-1]))
unit = dict(settings)
record = pathlib.Path("/run/pid")
if sys.argv[1] == "stop":
    process = os.pidfd_open(int(record.read_text()))
    signal.pidfd_send_signal(process, signal.SIGTERM)
    select.select([process], [], [])
    sys.exit()
folders = ["/var/lib/" + value for name, value in settings if name == "StateDirectory"]
subprocess.run(["install", "-d", "-o", unit["User"], "-m", unit["StateDirectoryMode"], *folders], check=True)
notices = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
notices.bind("\\0notices")
launch = "mount -o remount,bind,ro /etc && exec setpriv --reuid {User} --regid {Group} --clear-groups env {Environment} {ExecStart}".format(**unit)
node = subprocess.Popen(["unshare", "--mount", "sh", "-c", launch], stdin=subprocess.DEVNULL, stdout=open("node.log", "a"),
                        stderr=subprocess.STDOUT, cwd=unit["WorkingDirectory"], env={"NOTIFY_SOCKET": "@notices", "PATH": os.environ["PATH"]})
record.write_text(str(node.pid))
while not (select.select([notices], [], [], 0.1)[0] and b"READY=1" in notices.recv(1000)):
    assert node.poll() is None, pathlib.Path("node.log").read_text()
""",
}

# What cron would do at night, with as little environment.
CRON = """env -i HOME="$HOME" PATH=/usr/bin:/bin sh -c "$(sed 's/.*  root  //' /etc/cron.d/skein-backup)"  # intact, 1 key
"""
# What the tutorial claims without showing it.
CLAIMS = """curl -sS --cacert ca.crt -u "admin:$SKEIN_PASSWORD" https://10.0.0.1:8081/get/shop:greeting  # hello world
curl -sS --cacert ca.crt https://10.0.0.1:8081/  # <title>
redis-cli --tls --cacert ca.crt -h 10.0.0.1 GET shop:greeting  # NOAUTH
redis-cli -h 10.0.0.1 PING || echo refused  # refused
ssh 10.0.0.1 'grep -rl greeting /var/lib/skein' || [ $? != 1 ] || echo encrypted disk  # encrypted disk
ssh 10.0.0.1 'cat /var/lib/skein-founding/skein-server'  # has been a member
grep -rl greeting /var/backups/skein || [ $? != 1 ] || echo encrypted backups  # encrypted backups
"""


def boot(work, address):
    directory, link = work / address, "machine" + address[-1]
    (directory / "files").mkdir(parents=True)
    machine = subprocess.Popen(["unshare", "--mount", "--net", "sh", "-ec", BOOT, directory], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert machine.stdout.readline(), "the machine %s does not start" % address
    run("ip", "-batch", "-", stdin=f"link add {link} type veth peer name eth0 netns {machine.pid}\nlink set {link} master switch up\n")
    run(work / "bin/ssh", address, "ip -batch -", stdin=f"link set lo up\naddress add {address}/24 dev eth0\nlink set eth0 up\n")
    return machine


def follow(_, work):
    """Runs as the first process of a PID namespace, so all that it starts ends with it."""
    work = pathlib.Path(work)
    (work / "bin").mkdir()
    for name, text in PROGRAMS.items():
        (work / "bin" / name).write_text(text)
        (work / "bin" / name).chmod(0o755)
    os.environ["PATH"] = "%s/bin:/usr/sbin:/usr/bin:/sbin:/bin" % work
    run("ip", "link", "add", "switch", "up", "type", "bridge")
    machines = [boot(work, address) for address in [ADMIN, *NODES]]
    shutil.copy(*glob.glob("%s/*.deb" % work), work / ADMIN / "files")
    blocks = [*re.findall(r"(?s)```sh\n(.*?)```", pathlib.Path(ROOT, "docs/operating/tutorial.md").read_text()), CRON, CLAIMS]
    (work / "script").write_text("".join(block + "echo NEXT BLOCK\n" for block in blocks))
    outputs = run("timeout", 550 * SLOWDOWN, "ssh", ADMIN, "exec bash -e", work / "script", code=None).split("NEXT BLOCK\n")
    for number, (block, output) in enumerate(zip(blocks, outputs), 1):
        # A comment beside a command is something that it prints.
        is_right = number < len(outputs) and re.search("(?s)" + ".*".join(map(re.escape, re.findall("  # (.*)", block))), output)
        assert is_right, block + output
    for machine in machines:
        machine.communicate()


@slow
def test_tutorial(site, work):
    run(ROOT + "/scripts/build", "--package", work, env={"SKEIN_SERVER": SERVER})
    site.in_child([*AS_ROOT, "unshare", "--net", "--pid", "--kill-child", "--mount-proc"], follow, work)
