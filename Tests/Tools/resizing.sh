# What `scripts/test resizing` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein
need_redis_cli
