# As compose.yaml, with five nodes. Clients: localhost:7001 to 7005; HTTP: localhost:8081 to 8085.
#
#   docker compose -f conf/docker/compose.5.yaml up -d
name: skein5

# The nodes find each other by name, so each start may give them other addresses.
x-members: &members >-
  node1=node1:16379,node2=node2:16379,node3=node3:16379,node4=node4:16379,node5=node5:16379

services:
  secret:
    extends: {file: node.yaml, service: secret}

  node1:
    extends: {file: node.yaml, service: node}
    depends_on: {secret: {condition: service_completed_successfully}}
    command: [--node-name, node1, --initial-cluster, *members, --http-port, "8081",
              --cluster-secret-file, /secret/cluster.secret]
    ports: ["127.0.0.1:7001:6379", "127.0.0.1:8081:8081"]
    environment: {SKEIN_FOUNDING_FILE: /founding/node1}
    volumes: ["node1:/data"]

  node2:
    extends: {file: node.yaml, service: node}
    depends_on: {secret: {condition: service_completed_successfully}}
    command: [--node-name, node2, --initial-cluster, *members, --http-port, "8081",
              --cluster-secret-file, /secret/cluster.secret]
    ports: ["127.0.0.1:7002:6379", "127.0.0.1:8082:8081"]
    environment: {SKEIN_FOUNDING_FILE: /founding/node2}
    volumes: ["node2:/data"]

  node3:
    extends: {file: node.yaml, service: node}
    depends_on: {secret: {condition: service_completed_successfully}}
    command: [--node-name, node3, --initial-cluster, *members, --http-port, "8081",
              --cluster-secret-file, /secret/cluster.secret]
    ports: ["127.0.0.1:7003:6379", "127.0.0.1:8083:8081"]
    environment: {SKEIN_FOUNDING_FILE: /founding/node3}
    volumes: ["node3:/data"]

  node4:
    extends: {file: node.yaml, service: node}
    depends_on: {secret: {condition: service_completed_successfully}}
    command: [--node-name, node4, --initial-cluster, *members, --http-port, "8081",
              --cluster-secret-file, /secret/cluster.secret]
    ports: ["127.0.0.1:7004:6379", "127.0.0.1:8084:8081"]
    environment: {SKEIN_FOUNDING_FILE: /founding/node4}
    volumes: ["node4:/data"]

  node5:
    extends: {file: node.yaml, service: node}
    depends_on: {secret: {condition: service_completed_successfully}}
    command: [--node-name, node5, --initial-cluster, *members, --http-port, "8081",
              --cluster-secret-file, /secret/cluster.secret]
    ports: ["127.0.0.1:7005:6379", "127.0.0.1:8085:8081"]
    environment: {SKEIN_FOUNDING_FILE: /founding/node5}
    volumes: ["node5:/data"]

volumes:
  secret:
  # Keeps nodes whose volumes are missing from founding a second cluster.
  founding:
  node1:
  node2:
  node3:
  node4:
  node5:
