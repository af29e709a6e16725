# What `scripts/test deployment` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
case "${1:-}" in
    lint | render)
        need_programs
        need systemd-analyze systemd
        need_pypi deployment-tools --requirement "$root/Tests/Tools/deployment/requirements.txt" ;;
    haproxy)
        need_programs skein-gateway
        need haproxy haproxy
        need_redis_cli ;;
    package) need_programs skein skein-gateway skein-s3 ;;
esac
