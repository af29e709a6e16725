# What `scripts/test defaults` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein
need nft nftables ip iproute2 unshare util-linux pkill procps haproxy haproxy sidekiq ruby-sidekiq
need_redis_py
