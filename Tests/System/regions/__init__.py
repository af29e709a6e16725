"""Real clusters over regions whose links are slow, lossy or cut: latency, outages, read replicas, policies and traffic.

The round trip between regions takes 50 ms unless a test sets another. `-m long -rP` enforces the documented limits and prints the
measurements; it needs an idle machine and ten minutes. The short forms run in parallel and do not check throughput. Their time limits only
reveal a broken mechanism, but they check histories just as strictly. `Limits` in support.py takes both limits of a measurement.
"""
