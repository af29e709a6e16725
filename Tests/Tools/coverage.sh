# What `scripts/test coverage` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_to_build
need_redis_server
need_storage_engines
need /usr/bin/faketime faketime
