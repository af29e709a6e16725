"""Compares keyspace notifications: a client of each server hears of every change of a key."""

from Tests.System.harness.resp import Connection
from .compare import Mismatch

END = b"the end of the sequence"


class Listeners:
    """One client of the reference and one of a node of the server under test."""

    def __init__(self, addresses):
        self.connections = [Connection(*address) for address in addresses]
        for address, connection in zip(addresses, self.connections):
            setter = Connection(*address)
            setter.call([b"CONFIG", b"SET", b"notify-keyspace-events", b"KEAn"])
            setter.close()
            connection.call([b"PSUBSCRIBE", b"__key*__:*"])

    def compare(self, pair):
        """Raises a Mismatch at the first event that differs. A write ends the sequence: a message could overtake events,
        which come from the node's own replica."""
        pair.call([b"SET", END, b""])
        expected, got = [self.events(connection) for connection in self.connections]
        for at in range(max(len(expected), len(got))):
            one, other = [events[at] if at < len(events) else None for events in (expected, got)]
            if one != other:
                raise Mismatch([b"(event %d)" % at], one or b"(none)", other or b"(none)", "")

    @staticmethod
    def events(connection):
        events = []
        while True:
            _, items = connection.reply()
            channel, text = items[2][1:], items[3][1:]
            if channel.endswith(END):
                if text == b"set":
                    return events
            # Redis looks for expired keys at random, and so at another time.
            elif b"expired" not in (channel.split(b":", 1)[1], text) and text != END:
                events.append(b"$%s %s" % (channel, text))

    def close(self):
        for connection in self.connections:
            connection.close()
