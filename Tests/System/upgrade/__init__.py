"""Upgrades from the previous release, with its real programs. The upgrade through the operator is in the suite `kubernetes`."""
