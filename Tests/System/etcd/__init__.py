"""The etcd API on real nodes: compared with etcd 3.5.16, and used by etcdctl, kube-apiserver, Patroni and client libraries.

The short forms tolerate a busy machine: their nodes have longer timeouts, and their latency limits are loose. The long forms enforce the
documented times with full sizes, such as 100,000 random operations, 5,000 Kubernetes objects, 10,000 leases and 120,000 malformed requests.
`-rP` prints each accepted difference from etcd. `--self-test` puts etcd in Skein's place, to validate a test.

etcd is unpacked from Debian 13's packages, and the clients' messages are generated from its own .proto files. kube-apiserver comes from
conda-forge, and its tests are omitted without micromamba.
"""
