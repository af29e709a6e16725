"""Sends random command sequences to Redis 7.4 and to Skein, and compares every reply. A failing sequence is shrunk
and printed as a script for redis-cli."""

import argparse
import fcntl
import random
import sys
import time

from Tests.System.harness import ConnectionLost
from Tests.System.harness.nodes import Redis, Skein, newer_server, wait_until_answering
from Tests.System.harness.resp import NULL, NULL_ARRAY, NULL_BULK, call
from . import access, commands, libraries, newer, scripts, values
from .generator import EdgeCommands, Generator
from .modules import main as modules
from .report import render
from .runner import Runner
from .shrink import shrink

EPISODE = 400  # commands from an empty server; a failure lies within one


def arguments():
    parser = argparse.ArgumentParser(prog="scripts/test differential", description=__doc__)
    parser.add_argument("--commands", type=int, default=50000, metavar="N", help="commands per mode (50000)")
    parser.add_argument("--seed", type=int, help="the sequence to play; a random one without it")
    parser.add_argument("--mode", choices=("single", "follower", "all"), default="all",
                        help="one node, three nodes through a follower, or both (default)")
    parser.add_argument("--resp", type=int, choices=(2, 3), help="only this protocol; default both")
    parser.add_argument("--skein", metavar="PORT", help="a running server instead of starting one; "
                        "several ports with commas: the first gets most of the commands. It is emptied!")
    parser.add_argument("--groups", type=int, default=1, metavar="G", help="initial-groups")
    parser.add_argument("--spill", choices=("rocksdb", "sqlite"), help="move every value to this engine after each command")
    parser.add_argument("--failures", type=int, default=5, metavar="N", help="stop after N different ones (5)")
    parser.add_argument("--shrink-seconds", type=float, default=20, metavar="S", help="for each failure (20)")
    parser.add_argument("--families", metavar="A,B", help="only commands of these families (see commands.py)")
    parser.add_argument("--reference", choices=newer.FORMS, help="compare the commands of newer.py with this server instead")
    parser.add_argument("--edges", action="store_true",
                        help="the worst numbers at every position of every command, instead of chance")
    parser.add_argument("--scripts", action="store_true", help="the scripts of scripts.txt instead of commands")
    parser.add_argument("--libraries", action="store_true",
                        help="random calls of cjson, cmsgpack, struct and bit in scripts; --commands of each")
    parser.add_argument("--acl", action="store_true", help="users with random rules, and what they are refused")
    parser.add_argument("--events", action="store_true", help="compare keyspace notifications, too")
    parser.add_argument("--modules", metavar="HOST:PORT", help="compare FT.*, JSON.* and BF.* with this server, which has the real "
                        "modules; --commands counts the queries. It is emptied!")
    parser.add_argument("--record", action="store_true", help="with --modules: record its results for the search suite instead")
    parser.add_argument("--self-test", action="store_true",
                        help="redis-server against itself (must agree) and against an odd one (must not)")
    options = parser.parse_args()
    if options.reference and (options.edges or options.scripts or options.libraries or options.acl or options.self_test):
        parser.error("--reference works only with random commands")
    return options


def start_reference(*options, name=None):
    """By default a Redis of the version that Skein reports. Skein has no listpacks for sets, so it gets none either."""
    name = name or "redis-7.4"
    # Several runs may start at once, and only one of them may install it.
    with open(__file__) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        binary = newer_server(*name.split("-"))
    if not binary:
        raise SystemExit(name + " could not be installed from conda-forge: this test needs micromamba")
    return Redis("--set-max-listpack-entries", "0", *options, binary=binary)


def known_commands(address):
    """The names in commands.ALL_NAMES that a server supports, according to its COMMAND INFO."""
    reply = call(address[1], "COMMAND", "INFO", *commands.ALL_NAMES)
    if not isinstance(reply, tuple):
        print("COMMAND INFO is not answered with an array: %r" % (reply,))
        return set(commands.ALL_NAMES)
    return {name for name, entry in zip(commands.ALL_NAMES, reply[1])
            if entry not in (NULL, NULL_BULK, NULL_ARRAY)}


def episodes(generator, nodes, options):
    """The sequences of one run, each starting with empty servers."""
    if options.edges:
        yield from EdgeCommands(generator).episodes(EPISODE, nodes, generator.rng)
        return
    for played in range(0, options.commands, EPISODE):
        yield generator.episode(min(EPISODE, options.commands - played))


def run_mode(title, reference, nodes, resp, options, revive):
    """Plays options.commands commands; returns the failures,
    at most one per signature. `revive`: see Runner."""
    if options.scripts:
        return [None] * scripts.compare(title, reference, nodes[0], resp)
    if options.libraries:
        return [None] * libraries.compare(title, reference, nodes[0], options.commands, options.seed)
    started, played, failures = time.monotonic(), 0, {}
    try:
        known = known_commands(nodes[0])
    except (OSError, ConnectionLost):  # it died in the run before
        revive()
        known = known_commands(nodes[0])
    known &= known_commands(reference) - commands.CHANGED_IN_REDIS_8
    if options.acl:
        return [None] * access.compare(title, reference, nodes[0], resp, known, options.commands, options.seed)
    missing = [name for name in commands.names(commands.REQUIRED_FORMS) + commands.SPECIAL if name not in known]
    if missing:
        print("%s: the server does not know: %s" % (title, " ".join(missing)))
    rng = random.Random("%d %s %d" % (options.seed, "single" if len(nodes) == 1 else "follower", resp))
    families = options.families.split(",") if options.families else None
    generator = Generator(rng, known, len(nodes), families, newer.FORMS.get(options.reference))
    runner = Runner(reference, nodes, resp, revive, options.events)
    for episode in episodes(generator, len(nodes), options):
        if len(failures) >= options.failures:
            break
        failure = runner.play(episode)
        played += len(episode)
        if failure is None or failure.mismatch.signature() in failures:
            continue
        small = shrink(runner, failure, options.shrink_seconds)
        failures[failure.mismatch.signature()] = small or failure
        note = "" if small else " (did not come again; the whole sequence follows)"
        print(render(small or failure, title + note, [port for _, port in nodes], resp), flush=True)
    runner.close()
    seconds = time.monotonic() - started
    print("%s: %d commands, %d differences, %.1f s" % (title, played, len(failures), seconds), flush=True)
    return failures


def modes(options):
    """For each run: its title, how to start the server, and the protocol."""
    for resp in (options.resp,) if options.resp else (2, 3):
        if options.mode in ("single", "all"):
            yield "one node, RESP%d" % resp, 1, resp
        if options.mode in ("follower", "all"):
            yield "three nodes through a follower, RESP%d" % resp, 3, resp


def compare_with_skein(options):
    found, started = 0, {}
    reference = start_reference(name=options.reference)
    try:
        if options.skein:
            nodes = [("127.0.0.1", int(port)) for port in options.skein.split(",")]
            for resp in (options.resp,) if options.resp else (2, 3):
                title = "port %s, RESP%d" % (options.skein, resp)
                found += len(run_mode(title, reference.nodes()[0], nodes, resp, options,
                                      lambda: wait_until_answering(nodes[0][1])))
            return found
        for title, count, resp in modes(options):
            if count not in started:
                started[count] = Skein(
                    count, "--enable-debug-command", "yes", "--auth-delay", "0",
                    *(("--storage-engine", options.spill, "--debug-spill-everything", "yes") if options.spill else ()),
                    *(("--initial-groups", str(options.groups)) if options.groups > 1 else ()))
            nodes = started[count].nodes()
            found += len(run_mode(title, reference.nodes()[0], nodes, resp, options, started[count].revive))
        return found
    finally:
        for server in [reference, *started.values()]:
            server.stop()


def compare_modules(options):
    host, port = options.modules.rsplit(":", 1)
    reference = host, int(port)
    if options.record:
        return modules.record(reference, options) or 0
    if options.skein:
        return modules.compare(reference, ("127.0.0.1", int(options.skein.split(",")[0])), options)
    cluster = Skein(3 if options.mode == "follower" else 1, "--initial-groups", str(options.groups))
    try:
        return modules.compare(reference, cluster.nodes()[0], options)
    finally:
        cluster.stop()


def self_test(options):
    """Tests the tester: it must find no difference between
    equal servers, and a small one where there is one."""
    wrong = 0
    for title, odd, expected in (("redis against redis", (), False),
                                 ("against other encodings", ("--hash-max-listpack-entries", "1"), True),
                                 ("against shorter elements", ("--zset-max-listpack-value", "2"), True)):
        reference, other = start_reference(), start_reference(*odd)
        try:
            for resp in (options.resp,) if options.resp else (2, 3):
                nodes = other.nodes() * (2 if resp == 3 else 1)
                failures = run_mode(title, reference.nodes()[0], nodes, resp, options, None)
                small = all(len(failure.steps) <= 4 for failure in failures.values())
                if bool(failures) != expected or not small:
                    print("self test failed: %s" % title)
                    wrong += 1
        finally:
            reference.stop()
            other.stop()
    return wrong


def main():
    options = arguments()
    if options.seed is None:
        options.seed = random.SystemRandom().randrange(1 << 32)
    if options.groups > 1:
        values.has_groups = True
    print("differential: seed %d" % options.seed, flush=True)
    found = (self_test if options.self_test else compare_modules if options.modules else compare_with_skein)(options)
    print("differential: %s (seed %d)" % ("passed" if found == 0 else "FAILED, %d differences" % found, options.seed))
    sys.exit(0 if found == 0 else 1)
