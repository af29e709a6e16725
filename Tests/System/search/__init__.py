"""Secondary indexes on real clusters: client libraries and their tests, a model, faults, hostile input, and what indexes cost."""
