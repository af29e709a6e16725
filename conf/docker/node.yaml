# What all nodes have in common: for compose.yaml and compose.5.yaml.
services:
  node:
    image: skein
    build:
      context: ../..
      dockerfile: conf/docker/Dockerfile
      args:
        SKEIN_COMMIT: ${SKEIN_COMMIT:-unknown}
    restart: unless-stopped
    volumes: ["secret:/secret:ro", "founding:/founding"]
    # A node stops within three seconds; the rest is for slow disks.
    stop_grace_period: 30s
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # For maxclients, 10000 by default, and the node's own files.
    ulimits:
      nofile: 65536

  # Runs before the nodes, and makes the secret by which they know each other.
  secret:
    extends: {service: node}
    restart: "no"
    entrypoint: [sh, -c, "test -s /secret/cluster.secret || skein secret new /secret/cluster.secret"]
    volumes: ["secret:/secret"]
