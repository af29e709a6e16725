"""The trials of scripts/test security."""
