"""JSON documents and Bloom filters on real clusters: redis-py's own tests, a model, hostile input, and what documents cost.

The long form takes ten minutes. It compares 100,000 random operations with the model, and 20,000 with tiering; `--seed N` selects others.
The short form runs 5,000, and uses one protocol version for each cluster. It raises the election timeout for hostile input, and omits the
repeated hostile commands and the measurement of throughput.
"""
