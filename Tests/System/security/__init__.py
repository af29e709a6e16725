"""Attacks real nodes, and uses them with TLS, users, tokens and encrypted files.

It covers every port, the permissions of every command and path, rotation under load, plaintext in packets and files, and the production
checklist. `-m long` fuzzes the gateway for ten minutes.
"""
