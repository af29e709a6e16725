"""Attacks real nodes, and uses them with TLS, users, tokens and encrypted files."""

from .. import trials
from . import audit, checklist, encryption, gateway, intruders, memory, peers, permissions, revocation, settings, tls
from .support import Site

MODULES = audit, checklist, encryption, gateway, intruders, memory, peers, permissions, revocation, settings, tls  # they register the trials


def main():
    return trials.main("security", __doc__, Site, jobs=3)
