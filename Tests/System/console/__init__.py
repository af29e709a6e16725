"""Uses the console in headless Chromium, the admin API, watches, traces and the command line, on real nodes.

The console is used with each authentication method, and on a cluster that follows the production checklist. `scripts/test pictures [FOLDER]`
regenerates the README's screenshot, or takes a screenshot of every page.
"""
