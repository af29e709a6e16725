"""The etcd API on real nodes: compared with etcd 3.5.16, and used by etcdctl, kube-apiserver, Patroni and client libraries.
kube-apiserver comes from conda-forge; without micromamba its trial is left out.

--long runs the trials with their full numbers, one at a time. --seed N changes the random ones. --self-test puts etcd in Skein's place,
to check a trial that needs none of Skein's commands."""

import argparse
import functools
import importlib
import os
import pkgutil
import sys

from .. import trials


def main():
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("--long", action="store_true")
    parser.add_argument("--self-test", action="store_true")
    parser.add_argument("--seed", type=int, default=20260101)
    options, sys.argv[1:] = parser.parse_known_args()
    site = None
    # The help must not need packages from PyPI.
    if not {"-h", "--help"} & set(sys.argv):
        # The modules register their trials.
        modules = {each.name: importlib.import_module("." + each.name, __package__) for each in pkgutil.iter_modules([os.path.dirname(__file__)])}
        site = functools.partial(modules["support"].Site, is_long=options.long, is_self_test=options.self_test, seed=options.seed)
    return trials.main("etcd", __doc__, site, jobs=1 if options.long else 3)
