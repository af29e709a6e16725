"""Client libraries and the examples of docs/using/clients.md, run against a cluster."""
