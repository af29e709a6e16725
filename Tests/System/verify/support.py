"""Runs `skein verify`, and reads its report."""

import json
import re
import time

from ..harness import SLOWDOWN, TOOL, same
from ..harness.site import Background


class Verification(Background):
    def __init__(self, site, *arguments, env=()):
        self.page = site.path("report-%d.html" % time.monotonic_ns())
        super().__init__(site, ["env", "TMPDIR=" + site.dir, *env, TOOL, "verify", "-o", "json", "--report", self.page, *map(str, arguments)])

    def result(self, code):
        """With None, any exit code will do."""
        ended = self.process.wait(180 * SLOWDOWN)
        same(ended, ended if code is None else code, self.output())
        return json.loads(self.output().splitlines()[-1])

    def prefix(self):
        self.wait_for("keys below")
        return re.search(r"keys below (\S+)", self.output())[1]

    def html(self):
        with open(self.page) as file:
            return file.read()


def verify(site, *arguments, code=0):
    return Verification(site, *arguments).result(code)


def replied(result):
    return {workload["name"]: workload["replied"] for workload in result["workloads"]}


def anomalies(result):
    return {(anomaly["kind"], anomaly["workload"]): anomaly for anomaly in result["anomalies"]}


def commands(anomaly):
    return [step["command"] for step in anomaly["history"]]
