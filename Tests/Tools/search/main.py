"""Secondary indexes on real clusters: client libraries and their tests, a model, faults, hostile input, and what indexes cost."""

import argparse
import fnmatch
import functools

from .. import trials
from ..documents.support import Site
from . import access, agreement, costs, faults, hostile, langgraph, libraries, lifecycle, redis_om, redis_py

MODULES = access, agreement, costs, faults, hostile, langgraph, libraries, lifecycle, redis_om, redis_py  # they register the trials
SHORT = "redis_om.*_1", "libraries.*_16", "faults.*_16", "redis_py.*_16", "agreement.*", "langgraph.*_16", "hostile.*_16", "lifecycle.*_16", "access.*_16"


def main():
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--long", action="store_true", help="all trials, 10,000 queries, 100,000 writes during faults, and the measurements")
    parser.add_argument("--seed", type=int, default=1, metavar="N", help="of the random operations (1)")
    options, _ = parser.parse_known_args()
    site = functools.partial(Site, is_long=options.long, seed=options.seed)
    if options.long:
        return trials.main("search", __doc__, site, jobs=1, parents=[parser])
    return trials.main("search", __doc__, site, jobs=3, parents=[parser], alone=fnmatch.filter(trials.TRIALS, "costs.*"), default=SHORT)
