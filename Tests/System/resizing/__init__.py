"""Real clusters that grow, shrink and merge their groups under load while nodes are killed; their backups and their recovery.

They grow from three nodes to nine and back, and merge sixteen groups into one. The load is transfers between accounts, SKEIN.ONCE and a job
queue. Backups, imports and `skein recover` run during merges, and nodes are added, drained and killed while cluster clients are connected.
`-m long` adds default settings and Sidekiq.
"""
