"""What the tests of this tool share."""

from ..harness import wait
from ..harness.nodes import is_leader
from ..harness.resp import encoded


def leader_first(members):
    """The nodes, with the leader of the first data group in front."""
    leader = wait(lambda: next((node for node in members if is_leader(node.port)), None), "a leader")
    return [leader] + [node for node in members if node is not leader]


def pipeline(client, commands):
    """Sends the commands together, and returns their replies."""
    client.send(b"".join(encoded(*command) for command in commands))
    return [client.reply() for _ in commands]


def join(site, name, member, *lines):
    """Starts a node that joins the member's cluster."""
    return site.node(name, "join 127.0.0.1:%d" % member.port, *lines).start().ready()


def is_healthy(node):
    return node.client()("SKEIN.HEALTH") == b"$healthy"
