# What `scripts/test clients` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs
need_redis_cli
need_redis_py
