"""Secondary indexes on real clusters: client libraries and their tests, a model, faults, hostile input, and what indexes cost.

Most tests run on three nodes, once with one group and once with 4 or 16. The long form has 10,000 random queries (`--seed N` selects others)
and 100,000 pairs of a write and a query. The short form has 1,000 of each, raises the election timeout for hostile input, and omits
test_costs.py.

The libraries' own tests come from their source distributions. An excluded test is listed with the reason, still runs, and must fail. The
number of passing tests is fixed. Many of redis-py's tests skip themselves, because they are written for Redis versions other than 8.0.
"""
