# An image with the Debian package (a node, the administration tool, the HTTP gateway, the S3 client, the Kubernetes
# operator), redis-cli and curl. Build it in the repository's folder:
#
#   docker build -f conf/docker/Dockerfile -t skein --build-arg SKEIN_COMMIT="$(git rev-parse --short=12 HEAD)" .
#
# `scripts/build --image` needs no container engine. It replaces the stage `packages` by a directory, and BASE by a Debian
# that it installs itself.

# The same Debian as that which compiles, because the programs link its libraries.
ARG BASE=debian:bookworm-slim

FROM swift:6.3-bookworm AS build
WORKDIR /src
COPY . .
ARG SKEIN_COMMIT=unknown
# The cache keeps what was compiled, so that a small change does not build everything again.
RUN --mount=type=cache,sharing=locked,target=/src/.build scripts/build --package /out

FROM scratch AS packages
COPY --from=build /out/*.deb /

FROM $BASE
# The package recommends what is loaded at run time: RocksDB, SQLite and the CA certificates. It keeps a user that exists.
# hadolint ignore=DL3015
RUN --mount=type=bind,from=packages,target=/mnt \
    groupadd --gid 1000 skein \
    && useradd --uid 1000 --gid skein --no-create-home --home-dir /data --shell /usr/sbin/nologin skein \
    && install -d -m 0700 -o skein -g skein /data /founding /secret \
    && apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --install-recommends /mnt/skein_*.deb curl redis-tools \
    && apt-get clean \
    && rm -rf /var/lib/apt/lists/*
# Whatever the umask of the clone was.
COPY --chmod=755 conf/docker/entrypoint conf/docker/serves conf/docker/skein-pod /usr/local/bin/
COPY --chmod=644 conf/docker/skein.conf /etc/skein/skein.conf

# A number, so that Kubernetes can tell that it is not root.
USER 1000:1000
VOLUME /data /founding
# While this file exists, the node founds no cluster on an empty /data.
ENV SKEIN_FOUNDING_FILE=/founding/record
WORKDIR /data
# Clients, other nodes, HTTP.
EXPOSE 6379 16379 8081
HEALTHCHECK --interval=10s --timeout=6s --start-period=60s CMD ["serves"]
ENTRYPOINT ["entrypoint"]
CMD ["skein-server"]
