# What `scripts/test search` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein
need_redis_cli
# The short form runs none of the libraries, and only the model needs a package.
if [ "${SKEIN_SHORT:-}" = 1 ] && [ $# = 0 ]; then
    need_pypi search-model "$(grep '^snowballstemmer==' "$root/Tests/Tools/search/requirements.txt")"
    return
fi
need_pypi search-older --no-deps --requirement "$root/Tests/Tools/search/older.txt"
# mem0 works with neither of these two versions of RedisVL.
need_pypi search-mem0 --no-deps redisvl==0.5.2 jsonpath-ng==1.18.0
need_pypi search --no-deps --requirement "$root/Tests/Tools/search/requirements.txt"
# Only the source distributions have the tests. pip reads their metadata with hatchling.
for source in redis-8.2.1 redis_om-1.2.0; do
    [ ! -f "$place/$source/PKG-INFO" ] || continue
    "$place/bin/pip" download --quiet --disable-pip-version-check --no-deps --no-binary :all: --no-build-isolation \
        --dest "$place" "${source%-*}==${source#*-}"
    tar -xzf "$place/$source.tar.gz" -C "$place"
done
