"""Measures what data costs: memory, turns, snapshots, restarts, catching up, and delays from large values."""

import signal
import sys

from . import endurance, large, memory, snapshots
from .options import new_parser

TESTS = {"memory": memory.run, "turns": memory.turns, "large": large.in_pieces, "whole": large.at_once,
         "snapshot": snapshots.under_load, "overwrite": endurance.run, "follower": endurance.follower,
         "restart": snapshots.restart}


def arguments():
    parser = new_parser("--storage", __doc__)
    parser.add_argument("--tests", default=",".join(TESTS), help="which (%s)" % ",".join(TESTS))
    parser.add_argument("--rounds", type=int, default=3, metavar="N", help="of what is compared; the median counts (3)")
    parser.add_argument("--keys", default="700000,1000000,1400000,2000000",
                        help="memory: keys to measure at (700000,1000000,1400000,2000000)")
    parser.add_argument("--values", default="string,expiring,hash", help="memory: of which kind (string,expiring,hash)")
    parser.add_argument("--insert", type=int, default=4000000, metavar="N", help="turns: SETs while tables grow (4000000)")
    parser.add_argument("--nodes", default="1,3", help="large: in clusters of so many nodes (1,3)")
    parser.add_argument("--elements", type=int, default=10000000, metavar="N",
                        help="large: of a list; other kinds have a tenth (10000000)")
    parser.add_argument("--kinds", default="", help="large: list,hash,set,sorted,string (all)")
    parser.add_argument("--megabytes", type=int, default=1000, metavar="N",
                        help="snapshot, follower, restart: data in values of 1000 bytes (1000)")
    parser.add_argument("--live", type=int, default=200, metavar="N", help="overwrite: megabytes of live data (200)")
    parser.add_argument("--times", type=int, default=20, metavar="N", help="overwrite: how often all is overwritten (20)")
    parser.add_argument("--share", type=float, default=0.5, help="snapshot: of full load (0.5)")
    return parser.parse_args()


def main():
    options = arguments()
    # When terminated, still stop the servers that this program started.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("bench: told to end"))
    for name in options.tests.split(","):
        TESTS[name](options)
