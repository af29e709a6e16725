"""Runs the benchmark that the first argument names. scripts/bench describes them, and installs and builds what they need."""

import pkgutil
import sys

MODES = {
    "--archive": "archive:main", "--etcd": "etcd:main", "--eviction": "eviction:main", "--failover": "failover:main",
    "--groups-table": "tables:groups_table", "--http": "gateway:main", "--import": "importing:main", "--growth": "growth.main:main",
    "--overload": "overload:main", "--redis-table": "tables:redis_table", "--report": "report.main:main", "--security": "security:main",
    "--gigabytes": "gigabytes:main", "--instructions": "instructions:main", "--storage": "storage:main", "--tiering": "tiering:main",
    "--slow-pipelines": "pipelines:main",
}

function = MODES[sys.argv.pop(1)] if sys.argv[1:] and sys.argv[1] in MODES else "throughput:main"
sys.exit(pkgutil.resolve_name("%s.%s" % (__package__, function))())
