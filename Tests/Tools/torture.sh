# What `scripts/test torture` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
[ -n "${SKEIN_TORTURE:-}" ] || build_products skein-server skein-torture >&2
case " $* " in *storage-engine*) need_storage_engines >&2 ;; esac
[ "$(id -u)" != 0 ] || need nft nftables ip iproute2 mkfs.ext4 e2fsprogs unshare util-linux >&2
