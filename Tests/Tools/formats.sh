# What `scripts/test formats` needs. Sourced by `prepare` of scripts/lib.sh, with the tool's options.
need_programs skein
