"""Real clusters over regions whose links are slow, lossy or cut: latency, outages, read replicas, policies and traffic."""
