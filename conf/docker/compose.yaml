# A cluster of three nodes. Clients: localhost:7001 to 7003; HTTP: localhost:8081 to 8083.
#
#   cd conf/docker
#   docker compose up -d             the first time it builds the image, for half an hour
#   docker compose exec node1 redis-cli SET greeting hello
#   docker compose stop node1        the others go on
#   docker compose down              stops all; with --volumes it also deletes the data
#
# The ports are open for this machine only, because the nodes have no passwords.
name: skein

# The nodes find each other by name, so each start may give them other addresses.
x-members: &members >-
  node1=node1:16379,node2=node2:16379,node3=node3:16379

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

volumes:
  secret:
  # Keeps nodes whose volumes are missing from founding a second cluster.
  founding:
  node1:
  node2:
  node3:
