"""Runs Python with the given arguments, and adopts its orphans.

scripts/cluster detaches its nodes. Unless they are adopted, their CPU time is missing from the summary of scripts/test.
"""

import ctypes
import os
import sys

PR_SET_CHILD_SUBREAPER = 36


def main() -> int:
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, *map(ctypes.c_ulong, (1, 0, 0, 0)))
    child = os.posix_spawn(sys.executable, [sys.executable, *sys.argv[1:]], os.environ)
    while True:
        pid, status = os.wait()
        if pid == child:
            return os.waitstatus_to_exitcode(status)
