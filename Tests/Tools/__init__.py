"""Developers' tools with a command line of their own. `__main__` lists them."""
