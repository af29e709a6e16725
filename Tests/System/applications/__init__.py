"""Applications that keep their tasks, caches and locks in Redis, run against a cluster."""
