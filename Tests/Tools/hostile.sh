# What `scripts/test hostile` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
if [ "${1:-}" = --sanitized ]; then need_to_build; else need_programs && need_redis_cli; fi
[ "${1:-}" != --partition ] || need nft nftables ip iproute2 unshare util-linux
