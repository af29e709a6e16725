"""Applications that keep their tasks, caches and locks in Redis, run against a cluster.

Each application of docs/using/applications.md has a program here that starts the application's own workers. They run with one group, and with
sixteen groups on five nodes. `-m long` sends tasks for a minute while nodes are killed and frozen. With `--self-test` it does the same to a
single redis-server, for comparison.
"""
