"""The archive, recovery to a point in time and the standby, on real clusters; and the runbooks of docs/backups.md."""

import argparse
import functools

from .. import trials
from . import directives, failover, following, heartbeat, integrity, lag, mishaps, points, runbooks
from .support import Site

MODULES = directives, failover, following, heartbeat, integrity, lag, mishaps, points, runbooks  # they register the trials


def main():
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--long", action="store_true", help="more restores and faults, one trial at a time, and exact time limits")
    parser.add_argument("--storage", choices=("directory", "minio"), default="directory", help="(directory)")
    options, _ = parser.parse_known_args()
    site = functools.partial(Site, kind=options.storage, is_long=options.long)
    return trials.main("archive", __doc__, site, jobs=1 if options.long else 3, parents=[parser])
