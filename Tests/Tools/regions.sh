# What `scripts/test regions` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein
need redis-benchmark redis-tools ip iproute2 setpriv util-linux openssl openssl
