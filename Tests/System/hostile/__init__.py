"""Attempts to crash, stall or take over real nodes.

It runs hostile scripts, and a node that can reach the leader only through another node. `-m long` takes 40 minutes, and sends commands that
allocate more memory than the nodes have.
"""
