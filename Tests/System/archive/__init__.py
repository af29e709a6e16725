"""The archive, recovery to a point in time and the standby, on real clusters; and the runbooks of docs/operating/backups.md.

It restores to random points in time during transfers, splits, merges and kills, and covers failing storage, damaged objects, competing
archivers and retention. The short form allows three times the documented time limits. `-m long` enforces them, runs more of each test, and
takes 20 minutes. `--storage minio` keeps the archive in S3.
"""
