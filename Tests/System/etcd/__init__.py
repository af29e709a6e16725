"""The etcd API on real nodes: compared with etcd 3.5.16, and used by etcdctl, kube-apiserver, Patroni and client libraries."""
