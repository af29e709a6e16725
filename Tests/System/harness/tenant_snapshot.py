"""Builds the files that `skein etcd restore` reads."""

import hashlib

from .resp import encoded


def sealed(*records):
    """A snapshot with a valid checksum."""
    data = b"".join(encoded(*record.split()) for record in records)
    data += bytes(-len(data) % 512)
    return data + hashlib.sha256(data).digest()
