"""Attacks real nodes, and uses them with TLS, users, tokens and encrypted files."""
