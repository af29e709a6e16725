"""JSON documents and Bloom filters on real clusters: redis-py's own tests, a model, hostile input, and what documents cost."""
