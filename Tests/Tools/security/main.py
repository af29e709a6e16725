"""Attacks real nodes, and uses them with TLS, users, tokens and encrypted files."""

import argparse
import concurrent.futures
import contextlib
import fnmatch
import shutil
import time
import traceback

from .. import nodes
from . import audit, checklist, encryption, gateway, intruders, peers, permissions, settings, tls
from .support import TRIALS, Site

MODULES = audit, checklist, encryption, gateway, intruders, peers, permissions, settings, tls  # they fill TRIALS


def run(name):
    started, directory = time.monotonic(), nodes.new_directory("skein-security-", None)
    try:
        with contextlib.ExitStack() as cleanup:
            note = TRIALS[name](Site(directory, cleanup))
    except (Exception, SystemExit):
        print("FAILED: %s; the logs are in %s\n%s" % (name, directory, traceback.format_exc()), flush=True)
        return False
    shutil.rmtree(directory)
    print("✔ Test %s passed after %.1f s%s" % (name, time.monotonic() - started, ": " + note if note else ""), flush=True)
    return True


def main():
    parser = argparse.ArgumentParser(prog="scripts/test security", description=__doc__)
    parser.add_argument("patterns", nargs="*", metavar="PATTERN", help="only these trials, such as 'peers.*'")
    parser.add_argument("--jobs", type=int, default=3, metavar="N", help="trials at a time (3)")
    parser.add_argument("--list", action="store_true", help="print the trials' names")
    options = parser.parse_args()
    names = [name for name in TRIALS if any(fnmatch.fnmatch(name, pattern) for pattern in options.patterns or ["*"])]
    if options.list or not names:
        print("\n".join(names or TRIALS))
        return 0 if names else 2
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        return 0 if all(list(pool.map(run, names))) else 1
