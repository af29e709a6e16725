# What `scripts/test security` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein skein-gateway
need_redis_server
need openssl openssl testssl testssl.sh faketime faketime pgrep procps ip iproute2 unshare util-linux
(need_redis_py)
