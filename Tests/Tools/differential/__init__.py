"""The differential test against redis-server."""
