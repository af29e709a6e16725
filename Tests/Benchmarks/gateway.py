"""HTTP requests per second through one gateway, measured with wrk beside three nodes, and how long a killed gateway is
away."""

import os
import re
import signal
import subprocess
import time
import urllib.request

from Tests.System.harness.nodes import free_base_port
from .loading import skein, wait
from .options import new_parser

SET = """
request = function()
    local body = string.format('{"key":"k%d","value":"%s"}', math.random(10000), string.rep("x", 64))
    return wrk.format("POST", "/api/set", nil, body)
end"""
GET = 'request = function() return wrk.format("GET", "/api/get?key=k" .. math.random(10000)) end'


def arguments():
    parser = new_parser("--http", __doc__)
    parser.add_argument("--clients", type=int, default=50, help="connections (50)")
    parser.add_argument("--seconds", type=int, default=10, help="of each measurement (10)")
    return parser.parse_args()


def is_ready(url):
    try:
        with urllib.request.urlopen(url + "/readyz", timeout=1):
            return True
    except OSError:
        return False


def measure(name, script, url, folder, options):
    path = os.path.join(folder, "requests.lua")
    with open(path, "w") as file:
        file.write(script)
    report = subprocess.run(["wrk", "-t1", "-c%d" % options.clients, "-d%d" % options.seconds, "--latency", "-s", path, url],
                            capture_output=True, text=True, check=True).stdout
    if "Non-2xx" in report or "Socket errors" in report:
        raise SystemExit("bench: requests have failed\n" + report)
    rate, p50, p99 = (re.search(label + r"\s+(\S+)", report)[1] for label in ("Requests/sec:", " 50%", " 99%"))
    print("%-14s %6.0f requests/s, p50 %s, p99 %s" % (name, float(rate), p50, p99), flush=True)


def restart(node, url):
    """Kills the gateway of a node; returns the milliseconds until it serves again."""
    gateway = int(subprocess.check_output(["pgrep", "-P", str(node)]))
    begun = time.monotonic()
    os.kill(gateway, signal.SIGKILL)
    wait(lambda: not os.path.exists("/proc/%d" % gateway) and is_ready(url), "the gateway does not come back")
    return 1000 * (time.monotonic() - begun)


def main():
    options = arguments()
    first = free_base_port(8) + 5
    server, port, leader = skein(options, "--http-port", str(first), nodes=3)
    try:
        url = "http://127.0.0.1:%d" % (first + port - server.base)
        wait(lambda: is_ready(url), "the gateway does not start")
        measure("POST /api/set", SET, url, server.dir, options)
        measure("GET /api/get", GET, url, server.dir, options)
        print("a killed gateway is back after %.0f ms" % restart(leader, url))
    finally:
        server.stop()
