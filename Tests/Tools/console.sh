# What `scripts/test console` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein skein-gateway
need_redis_server
need chromium chromium chromedriver chromium-driver pk12util libnss3-tools /usr/share/fonts/opentype/inter fonts-inter
[ "${SKEIN_SHORT:-}" = 1 ] && [ $# = 0 ] || (need_schemathesis)
need_pypi console --requirement "$root/Tests/Tools/console/requirements.txt"
