"""Real clusters over regions whose links are slow, lossy or cut: latency, outages, read replicas, policies and traffic."""

import argparse
import functools

from .. import trials
from . import bed, latency, outages, policies, readers, standby, traffic
from .network import Namespaces, Relay
from .support import Site

MODULES = bed, latency, outages, policies, readers, standby, traffic  # they register the trials


def main():
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--long", action="store_true", help="longer runs, one trial at a time, and the promised limits")
    parser.add_argument("--relay", action="store_true", help="use the TCP relay even if network namespaces are permitted")
    options, _ = parser.parse_known_args()
    network_type = Namespaces if not options.relay and Namespaces.are_permitted() else Relay
    if network_type is Relay:
        print("measured: through a TCP relay instead of network namespaces, so no packet is really lost")
    site = functools.partial(Site, network_type=network_type, is_long=options.long)
    return trials.main("regions", __doc__, site, jobs=1 if options.long else 4, parents=[parser])
