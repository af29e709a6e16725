"""SKEIN.ETCD over RESP, for the tests that need no front end."""

from ..harness.resp import Null, encoded, is_error

ALL = "\0", "\0"


def plain(reply):
    """A reply as lists, numbers and bytes. An error is a string."""
    if isinstance(reply, tuple):
        return [plain(item) for item in reply[1]]
    if isinstance(reply, Null):
        return None
    return reply.decode() if is_error(reply) else int(reply[1:]) if reply[:1] == b":" else reply[1:]


class Tenant:
    """Calling it sends a subcommand and returns the `plain` reply."""

    def __init__(self, client, name="default"):
        self.client, self.name = client, name

    def send(self, subcommand, *words):
        self.client.send(encoded("SKEIN.ETCD", subcommand, self.name, *words))

    def reply(self):
        return plain(self.client.reply())

    def __call__(self, *words):
        self.send(*words)
        return self.reply()

    def ok(self, *words):
        reply = self(*words)
        assert isinstance(reply, list), "%.200r: %s" % (words, reply)
        return reply

    def put(self, key, value, lease=0):
        """Returns the revision."""
        return self.ok("WRITE", 0, 1, 0, "PUT", key, value, lease, "")[0]

    def revision(self):
        return self.ok("STATUS")[0]

    def pairs(self, revision=0):
        pairs, key = [], "\0"
        while key is not None:
            (_, _, more, key), = self.ok("READ", 0, 1, 0, "RANGE", key, "\0", revision, 0, "n")[2][1]
            pairs += more
        return pairs


def start(site, count, *lines):
    """Nodes without an etcd port."""
    return [node.ready() for node in [node.start() for node in site.members(count, "etcd-port 0", *lines)]]
