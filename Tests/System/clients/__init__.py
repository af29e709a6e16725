"""Client libraries and the examples of docs/clients.md, run against a cluster."""
