# An image with a node, the administration tool, the HTTP gateway, the S3 client, the Kubernetes operator and redis-cli.
# Build it in the repository's folder:
#
#   docker build -f conf/docker/Dockerfile -t skein --build-arg SKEIN_COMMIT="$(git rev-parse --short=12 HEAD)" .
#
# Both stages use the same Debian, because the programs link its libc and libuv.

FROM swift:6.3-bookworm AS build
RUN apt-get update \
    && apt-get install -y --no-install-recommends libuv1-dev liblz4-dev libxxhash-dev liblua5.1-0-dev libssl-dev \
        librocksdb-dev zlib1g-dev rapidjson-dev libcbor-dev libre2-dev libstemmer-dev libutf8proc-dev \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
ARG SKEIN_COMMIT=unknown
# The cache keeps what was compiled, so that a small change does not build everything again.
RUN --mount=type=cache,sharing=locked,target=/src/.build scripts/build --install /out --operator

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends libuv1 liblz4-1 libssl3 libcbor0.8 libstdc++6 redis-tools \
        librocksdb7.8 libsqlite3-0 zlib1g ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 1000 skein \
    && useradd --uid 1000 --gid skein --no-create-home --home-dir /data --shell /usr/sbin/nologin skein \
    && install -d -m 0700 -o skein -g skein /data /secret
COPY --from=build /out/ /usr/local/bin/
COPY conf/docker/entrypoint conf/docker/serves conf/docker/skein-pod /usr/local/bin/
COPY conf/docker/skein.conf /etc/skein/skein.conf

# A number, so that Kubernetes can tell that it is not root.
USER 1000:1000
VOLUME /data
WORKDIR /data
# Clients, other nodes, HTTP.
EXPOSE 6379 16379 8081
HEALTHCHECK --interval=10s --timeout=6s --start-period=60s CMD ["serves"]
ENTRYPOINT ["entrypoint"]
CMD ["skein-server"]
