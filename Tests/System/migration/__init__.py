"""Moves data between real nodes and real Redis and Valkey servers, and tries eviction, tracking and the operators' commands.

The servers are Redis 7.0, Redis 8.8 and Valkey 9.1. The suite also compares the commands that Redis 7.4 lacks, and compares tracking and
CLIENT PAUSE message by message.
"""
