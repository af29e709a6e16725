"""The test suites that scripts/test runs. Each folder or file is one, and requirements.sh says what it needs."""
