"""The HTTP gateway. hooks.py and schemathesis.toml configure the test of docs/using/openapi.yaml."""
