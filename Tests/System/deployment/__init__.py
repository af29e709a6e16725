"""Tests of the deployment files in conf (docs/deployment.md)."""
