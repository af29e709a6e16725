"""Transfers between random accounts in many groups, through all nodes, while these are killed one after the other.
Readers fetch all accounts at once, and check that the sum is 0."""

import collections
import random
import threading
import time

from ..nodes import Skein
from ..resp import Connection, ConnectionLost, call, is_error
from .options import new_parser

SCRIPT = b"redis.call('DECRBY', KEYS[1], ARGV[2]) return redis.call('INCRBY', ARGV[1], ARGV[2])"


def arguments():
    parser = new_parser("--transfers", __doc__)
    parser.add_argument("--nodes", type=int, default=5, help="(5)")
    parser.add_argument("--groups", type=int, default=16, help="(16)")
    parser.add_argument("--accounts", type=int, default=100, help="(100)")
    parser.add_argument("--kills", type=int, default=10, help="(10)")
    return parser.parse_args()


def transfer(connection, accounts):
    (payer, payee), amount = random.sample(accounts, 2), b"%d" % random.randrange(1, 100)
    if random.random() < 0.5:
        reply = connection.call([b"EVAL", SCRIPT, b"1", payer, payee, amount])
    else:
        for command in [b"MULTI"], [b"DECRBY", payer, amount], [b"INCRBY", payee, amount], [b"EXEC"]:
            reply = connection.call(command)
    return reply.split()[0].decode() if is_error(reply) else "transfers"


def audit(connection, accounts):
    reply = connection.call([b"MGET", *accounts])
    if is_error(reply):
        return reply.split()[0].decode()
    return "right sums" if sum(int(value[1:]) for value in reply[1]) == 0 else "WRONG SUMS"


def repeat(action, port, accounts, outcomes, done):
    while not done.is_set():
        try:
            connection = Connection("127.0.0.1", port)
            while not done.is_set():
                outcomes.append(action(connection, accounts))
        except (OSError, ConnectionLost):
            time.sleep(0.1)


def main():
    options = arguments()
    accounts = [b"account:%d" % number for number in range(options.accounts)]
    skein = Skein(options.nodes, "--initial-groups", str(options.groups), parent=options.dir)
    outcomes, done = [], threading.Event()
    try:
        call(skein.base, "MSET", *(word for account in accounts for word in (account, b"0")))
        clients = [threading.Thread(target=repeat, args=(action, skein.base + node, accounts, outcomes, done))
                   for node in range(options.nodes) for action in (transfer, transfer, audit)]
        for client in clients:
            client.start()
        for kill in range(options.kills):
            node = kill % options.nodes + 1
            time.sleep(random.uniform(1, 2))
            skein.kill(node)
            time.sleep(1)
            skein.start_node(node)
        done.set()
        for client in clients:
            client.join()
        outcomes.append(audit(Connection("127.0.0.1", skein.base), accounts))
    finally:
        done.set()
        skein.stop()
    counts = collections.Counter(outcomes)
    print("measured: %d kills, %s" % (options.kills, ", ".join("%d %s" % (n, what) for what, n in counts.most_common())))
    return 0 if counts["transfers"] and counts["right sums"] and not counts["WRONG SUMS"] else 1
