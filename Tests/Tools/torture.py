"""Runs five real nodes on 127.0.0.1 to 127.0.0.5 under load and injects faults: kill -9, SIGSTOP, partitions and
one-way cuts by firewall rules, full and stalled disks, merges and splits. Checks the clients' histories:
  scripts/test torture                 one minute
  scripts/test torture --minutes 10
  scripts/test torture --faults mute,deaf,pair --seed 7
Ends with a table of faults, waits and new terms, and the checkers' verdict. It needs root, or the right to create
namespaces: everything happens in a temporary network and mount namespace, so that this machine's firewall and
mounts stay unchanged. More options: scripts/test torture --options"""

import os
import shutil
import subprocess
import sys

from Tests.System.harness import ROOT, SERVER, execute

# Runs inside the namespaces. A frozen file system would block whatever comes after it, so it is always thawed at the end.
INSIDE = """
    mount --make-rprivate / 2>/dev/null
    ip link set lo up 2>/dev/null
    "$@" & child=$!
    trap "kill $child 2>/dev/null" INT TERM
    wait $child; result=$?
    grep -o "^[^ ]* [^ ]*/n[0-9]*/data " /proc/mounts 2>/dev/null | while read -r _ place; do
        fsfreeze -u "$place" 2>/dev/null; umount -l "$place"
    done
    exit $result"""


def main():
    options = sys.argv[1:]
    if options[:1] in (["-h"], ["--help"]):
        return print(__doc__)
    if options[:1] == ["--options"]:
        options[0] = "--help"
    requires_all = os.environ.get("SKEIN_REQUIRE_ALL") == "1"
    if requires_all:
        options = ["--require-all", *options]
    if os.environ.get("SKEIN_SLOWDOWN"):
        options = ["--slowdown", os.environ["SKEIN_SLOWDOWN"], *options]
    program = os.environ.get("SKEIN_TORTURE") or os.path.join(ROOT, ".build/release/skein-torture")
    command = [program, "--server", SERVER, *options]
    unshare = ["unshare", *([] if os.geteuid() == 0 else ["--map-root-user"]),
               "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if shutil.which("unshare") and subprocess.run([*unshare, "true"], stderr=subprocess.DEVNULL).returncode == 0:
        execute(*unshare, "sh", "-c", INSIDE, "torture", *command)
    if requires_all:
        sys.exit("torture: this machine allows no namespaces of its own")
    print("skipped: cuts and disks of their own: this machine allows no namespaces", flush=True)
    execute(*command)
