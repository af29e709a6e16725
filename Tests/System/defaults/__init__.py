"""Checks the README's promises with default settings: beside copied directories, frozen and partitioned nodes, growth and repair.

Sidekiq, Sentinel clients, cluster clients and HAProxy meet the frozen and partitioned nodes. The suite has a private network.
"""
