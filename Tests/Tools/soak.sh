# What `scripts/test soak` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need nft nftables ip iproute2
need_storage_engines
set -- --client
. "$root/Tests/Tools/etcd.sh"
