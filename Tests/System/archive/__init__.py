"""The archive, recovery to a point in time and the standby, on real clusters; and the runbooks of docs/operating/backups.md."""
