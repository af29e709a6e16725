"""Client libraries and the examples of docs/using/clients.md, run against a cluster.

It counts exactly while each node is killed, and uses cluster mode also with redis-cli and redis-benchmark.
"""
