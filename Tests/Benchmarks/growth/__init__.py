"""Growth as users see it: `throughput` and `capacity` measure the `clusters` under the `workloads`, and `main` is the command."""
