"""Uses the console in headless Chromium, the admin API, watches, traces and the command line, on real nodes."""
