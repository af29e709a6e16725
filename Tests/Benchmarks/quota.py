"""Caps processes at a share of a core, with the CPU quota of control groups (v1 or v2). Needs root."""

import contextlib
import os
import sys

# Short, so that a throttled node pauses for milliseconds, and no heartbeat or lease notices.
PERIOD_MICROSECONDS = 10_000
# The kernel takes no smaller quota, so a share below 0.1 needs a longer period.
QUOTA_MICROSECONDS_MIN = 1000


def write(folder, name, value):
    with open(os.path.join(folder, name), "w") as file:
        file.write(str(value))


def hierarchy():
    """Returns where the CPU controller is mounted, and whether that is cgroup v2. Exits if it cannot be used."""
    with open("/proc/mounts") as file:
        mounts = [line.split()[1:4] for line in file]
    for folder, kind, flags in mounts:
        if kind == "cgroup2":
            with open(os.path.join(folder, "cgroup.controllers")) as file:
                controllers = file.read().split()
        else:
            controllers = flags.split(",") if kind == "cgroup" else []
        if "cpu" in controllers and os.access(folder, os.W_OK):
            return folder, kind == "cgroup2"
    sys.exit("bench: cannot write to a control group with the CPU controller; run this as root")


def cap(cleanup, pid, cores):
    """Limits all threads of the process together to `cores`, until the `ExitStack` closes."""
    root, is_v2 = hierarchy()
    with open("/proc/%d/cgroup" % pid) as file:
        origin = next(path for _, controllers, path in (line.strip().split(":", 2) for line in file)
                      if ("" if is_v2 else "cpu") in controllers.split(","))
    # In a container the mount may show only a part of the hierarchy.
    origin = root + origin if os.path.isdir(root + origin) else root
    folder, quota = os.path.join(root, "skein-bench-%d" % pid), max(QUOTA_MICROSECONDS_MIN, round(cores * PERIOD_MICROSECONDS))
    period = round(quota / cores)
    if is_v2:
        write(root, "cgroup.subtree_control", "+cpu")
    os.mkdir(folder)
    cleanup.callback(os.rmdir, folder)
    if is_v2:
        write(folder, "cpu.max", "%d %d" % (quota, period))
    else:
        write(folder, "cpu.cfs_period_us", period)
        write(folder, "cpu.cfs_quota_us", quota)
    write(folder, "cgroup.procs", pid)

    @cleanup.callback
    def release():
        with contextlib.suppress(ProcessLookupError):
            write(origin, "cgroup.procs", pid)
