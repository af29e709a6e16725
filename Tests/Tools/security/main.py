"""Attacks real nodes, and uses them with TLS, users, tokens and encrypted files."""

from .. import trials
from . import (archiver, audit, callers, checklist, closing, disclosure, encryption, endpoints, events, fuzzing, gateway, intruders, memory,
               peers, permissions, revocation, settings, subcommands, tls, verdicts)
from .support import Site

# They register the trials.
MODULES = (archiver, audit, callers, checklist, closing, disclosure, encryption, endpoints, events, fuzzing, gateway, intruders, memory, peers,
           permissions, revocation, settings, subcommands, tls, verdicts)


def main():
    return trials.main("security", __doc__, Site, jobs=3)
