# What `scripts/test applications` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs
need_redis_cli
case " $* " in *" --redis "*) need_redis_server ;; esac
need_pypi applications --requirement "$root/Tests/Tools/applications/requirements.txt"
# arq needs an older redis-py than the others.
arq=$root/Tests/Tools/applications/arq.txt
cmp -s "$arq" "$place/arq.txt" ||
    { rm -rf "$place/arq" && pip_install --no-warn-conflicts --requirement "$arq" --target "$place/arq" && cp "$arq" "$place"; }
