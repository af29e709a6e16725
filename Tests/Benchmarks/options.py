"""The command-line options that all benchmarks share."""

import argparse
import os

from Tests.System.harness import ROOT


def new_parser(mode, description, directives=False):
    """A parser for `scripts/bench MODE`, with --dir and optionally --directive."""
    parser = argparse.ArgumentParser(prog=("scripts/bench " + mode).strip(), description=description,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--dir", default=os.path.join(ROOT, "data"),
                        help="where the servers keep their files: on a real disk, else fsync costs nothing (data)")
    if directives:
        parser.add_argument("--directive", action="append", default=[], metavar="'NAME VALUE'", help="for Skein's nodes")
    return parser
