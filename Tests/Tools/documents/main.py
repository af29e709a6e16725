"""JSON documents and Bloom filters on real clusters: redis-py's own tests, a model, hostile input, and what documents cost."""

import argparse
import fnmatch
import functools

from .. import trials
from . import agreement, costs, hostile, memory, operating, redis_py
from .support import Site

MODULES = agreement, costs, hostile, memory, operating, redis_py  # they register the trials


def main():
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--long", action="store_true", help="100,000 operations, the default election timeout, and all measurements")
    parser.add_argument("--seed", type=int, default=1, metavar="N", help="of the random operations (1)")
    options, _ = parser.parse_known_args()
    site = functools.partial(Site, is_long=options.long, seed=options.seed)
    if options.long:
        return trials.main("documents", __doc__, site, jobs=1, parents=[parser])
    return trials.main("documents", __doc__, site, jobs=3, parents=[parser], alone=fnmatch.filter(trials.TRIALS, "costs.*"),
                       default=("agreement.*", "memory.*", "operating.*", "redis_py.*", "hostile.refused_*", "costs.one_field", "costs.memory"))
