"""The operator on a real Kubernetes control plane that is stored in Skein, with a kubelet of ours. It needs root.

Each test gets a namespace, and its own operator with the role that Skein ships. A client writes through the Service, and authenticates again
every second. Every test requires the following:

- The client may lose its connection, but gets no error reply, except CLUSTERDOWN from a node whose volume has just been emptied.
- Every acknowledged write still exists at the end.
- Each change restarts exactly the expected number of pods, and none before the previous one is ready.
- Every deletion in the audit log has a UID precondition.

`-m long` uses full sizes and the documented limits. The nodes have longer timeouts than the defaults, because they share one machine. Only
test_upgrade.py mixes two releases. Elsewhere all image tags contain the same build, so an upgrade tests only the rolling restart. A failed
test prints the resource's conditions and the events, and keeps the logs of its pods, its objects and the history of its containers.
"""
