# What `scripts/test migration` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein
need_redis_server
need prometheus-redis-exporter prometheus-redis-exporter
(need_redis_py)
