# What `scripts/test differential` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
case " $* " in *" --spill "*) need_storage_engines ;; esac
case " $* " in *" --skein "* | *" --self-test "*) ;; *) need_programs ;; esac
