"""The published results: `sections` measures them, `pages` writes them into the documents, and `main` is the command."""
