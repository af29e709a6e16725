# What `scripts/test verify` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein
need_redis_server
need nft nftables ip iproute2 unshare util-linux pgrep procps
