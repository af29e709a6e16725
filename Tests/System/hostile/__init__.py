"""Attempts to crash, stall or take over real nodes."""
