# What `scripts/test deployment` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
case "${1:-}" in
    tutorial)
        need_programs skein skein-gateway skein-s3 skein-operator
        need ip iproute2 unshare util-linux openssl openssl curl curl /usr/bin/redis-cli redis-tools ;;
    lint | render)
        need_programs
        need systemd-analyze systemd
        need_pypi deployment-tools --requirement "$root/Tests/Tools/deployment/requirements.txt" ;;
    haproxy)
        need_programs skein-gateway
        need haproxy haproxy
        need_redis_cli ;;
    package) need_programs skein skein-gateway skein-s3 skein-operator ;;
    image)
        need_programs skein skein-gateway skein-s3 skein-operator
        need umoci umoci crun crun ip iproute2 openssl openssl
        need_minio
        need_pypi deployment-tools --requirement "$root/Tests/Tools/deployment/requirements.txt" ;;
esac
