"""Tests of the deployment files in conf (docs/operating/deployment.md).

It lints the systemd, Docker, Kubernetes and Helm files, runs HAProxy in front of failing nodes, and installs the Debian package. `-m long`
needs root and ten minutes. It builds the container image without a container engine, and runs three nodes from the image with tiering, the
gateway, S3, restarts and `skein verify`.
"""
