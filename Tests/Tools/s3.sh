# What `scripts/test s3` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein skein-s3
need_minio
need openssl openssl
