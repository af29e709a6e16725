"""Moves data between real nodes and real Redis and Valkey servers, and tries eviction, tracking and the operators' commands."""
