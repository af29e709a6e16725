"""scripts/check, a strict build of the documentation site, and tests of the linters and the runner that CI depends on."""
