"""Runs the tool that the first argument names. scripts/test describes them, and installs and builds what they need."""

import importlib
import sys

# A module is imported only when it runs, because some need packages from PyPI.
TOOLS = {
    "check": "Tools.check", "coverage": "Tools.coverage", "differential": "Tools.differential.main", "fuzz": "Tools.fuzz.main",
    "lint": "Tools.lint", "mutate": "Tools.mutate", "soak": "Tools.soak.main", "subreaper": "Tools.subreaper", "torture": "Tools.torture",
    "pictures": "System.console.pictures", "record-formats": "System.formats.test_formats", "render": "System.deployment.test_lint",
    "serve-kubernetes": "System.kubernetes.launch",
}

sys.exit(importlib.import_module("Tests." + TOOLS[sys.argv.pop(1)]).main())
