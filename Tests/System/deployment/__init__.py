"""Tests of the deployment files in conf (docs/operating/deployment.md)."""
