"""How long other clients wait beside a pipeline of slow commands. They send GET and SET through every node, and nobody may get an error."""

import contextlib
import functools
import time

from Tests.System.harness import repeating
from Tests.System.harness.cluster import Cluster
from Tests.System.harness.resp import encoded, is_error, log_in, table
from Tests.System.harness.site import temporary_site
from .options import new_parser
from .stalls import quantile

COMMANDS = {
    "read": ("SINTERCARD", 2, "{s}a", "{s}b"),
    "write": ("SDIFFSTORE", "{s}c", "{s}a", "{s}b"),
    "script": ("EVAL", "return redis.call('sdiffstore', KEYS[1], KEYS[2], KEYS[3])", 3, "{s}c", "{s}a", "{s}b"),
}
SECONDS_PER_COMMAND = 0.01


def timed(client, *command):
    begun = time.monotonic()
    reply = client(*command)
    assert not is_error(reply), reply
    return time.monotonic() - begun


def prepare(site, count, *directives):
    """Starts a cluster with two sets so large that `COMMANDS` take about 10 ms. Returns its nodes, and one of them for each role."""
    cluster = Cluster(site, *directives, count=count)
    group, = table(cluster.port, "SKEIN.GROUPS")
    roles = {"leader" if str(number) == group["leader"] else "follower" if str(number) in group["nodes"].split(",") else "no replica": node
             for number, node in enumerate(cluster.nodes, 1)}
    client, members = log_in(roles["leader"].port), 0
    while min(timed(client, *COMMANDS["read"]) for _ in range(3)) < SECONDS_PER_COMMAND:
        for key in "{s}a", "{s}b":
            client("SADD", key, *("member:%d" % number for number in range(members, members + 2000)))
        members += 2000
    return cluster.nodes, roles


def waits_beside(nodes, origin, command, length):
    """Returns the milliseconds of the other clients' requests, and the pipeline's seconds."""
    def probe(client, *words):
        waits.append(1000 * timed(client, *words))

    waits, client = [], log_in(origin.port)
    with contextlib.ExitStack() as probes:
        for node in nodes:
            for words in ("GET", "probe"), ("SET", "probe", 1):
                probes.enter_context(repeating(functools.partial(probe, log_in(node.port), *words)))
        begun = time.monotonic()
        client.send(encoded(*command) * length)
        errors = [reply for _ in range(length) if is_error(reply := client.reply())]
        assert not errors, errors[0]
        return waits, time.monotonic() - begun


def main():
    parser = new_parser("--slow-pipelines", __doc__, directives=True)
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3], help="the sizes of the clusters (1 3)")
    parser.add_argument("--length", type=int, default=600, help="of each pipeline (600)")
    parser.add_argument("--tests", nargs="+", choices=COMMANDS, default=list(COMMANDS))
    options = parser.parse_args()
    print("%5s %-10s %-7s %10s %7s %7s %10s" % ("nodes", "through", "", "pipeline s", "p50 ms", "p99 ms", "longest ms"))
    for count in options.nodes:
        with temporary_site(options.dir) as site:
            nodes, roles = prepare(site, count, "auto-split no", *options.directive)
            for role, origin in sorted(roles.items()):
                for name in options.tests:
                    waits, seconds = waits_beside(nodes, origin, COMMANDS[name], options.length)
                    print("%5d %-10s %-7s %10.1f %7.1f %7.1f %10.1f" % (
                        count, role, name, seconds, quantile(waits, 0.5), quantile(waits, 0.99), max(waits)), flush=True)
