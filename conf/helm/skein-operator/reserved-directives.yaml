# The directives that spec.config must not have, by the advice that the API server gives when it refuses them.
the operator manages the members: [node-name, initial-cluster, join, witness]
the operator manages the files: [dir, include]
the operator manages the addresses:
  [bind, protected-mode, port, cluster-port, http-port, redirect-port, cluster-announce-hostname,
   cluster-preferred-endpoint-type]
it comes from the labels of the Kubernetes node: [zone, region]
use spec.secrets:
  [requirepass, cluster-secret-file, cluster-insecure, encryption-key-file]
use spec.secrets.tlsSecret:
  [tls-port, tls-redirect-port, tls-auth-clients, tls-cluster, tls-cert-file, tls-key-file, tls-ca-cert-file,
   http-tls, etcd-tls]
use ACL SETUSER: [user, aclfile, acl-reset]
skein import sets it: [import-mode]
skein restore sets it: [eviction-hold]
use spec.etcdTenants: [etcd-port, etcd-tenant]
use spec.backup: [archive-url]
use spec.standbyOf: [standby-of]
use spec.holdVersion: [cluster-version-hold]
