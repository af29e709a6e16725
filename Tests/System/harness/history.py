"""Checks that what clients saw of counters is linearizable.

Each key has one writer, who writes 1, 2, 3 ..., and any number of readers. So the values fix the order of all operations,
and the history is linearizable exactly if that order contradicts no real time."""

import collections

Operation = collections.namedtuple("Operation", "value is_read begun ended")


class History:
    """Threads can share it."""

    def __init__(self):
        self.operations = []
        # Readers take this key, so that they meet writes in progress.
        self.latest = b"none"

    def wrote(self, key, value, begun, ended):
        self.operations.append((key, Operation(value, False, begun, ended)))

    def read(self, key, value, begun, ended):
        self.operations.append((key, Operation(value, True, begun, ended)))

    def violations(self):
        by_key = collections.defaultdict(list)
        for key, operation in self.operations:
            by_key[key].append(operation)
        for key, operations in by_key.items():
            written = {0} | {operation.value for operation in operations if not operation.is_read}
            last_begun = None
            # In the only possible order: each write, then those who read it, by their beginning.
            for operation in sorted(operations):
                if operation.value not in written:
                    yield "%s: %s was never written" % (key.decode(), operation)
                if last_begun and operation.ended < last_begun.begun:
                    yield "%s: %s ended before %s began" % (key.decode(), operation, last_begun)
                if not last_begun or operation.begun > last_begun.begun:
                    last_begun = operation
