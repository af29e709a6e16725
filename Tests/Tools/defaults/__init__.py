"""The trials of scripts/test defaults."""
