# What `scripts/test archive` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein
need_redis_cli
need faketime faketime
case "$*" in *minio*) need_programs skein-s3 && need_minio ;; esac
