"""What the clients send. Each workload is a class whose instance puts load on one cluster."""

import contextlib
import os
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

from Tests.System.harness import ROOT
from Tests.System.harness.nodes import spawn
from .. import clustered, timed
from ..loading import wait
from ..tables import ROWS
from .clusters import GrowingCluster

FOLDER = os.path.dirname(os.path.abspath(__file__))
APPLICATIONS_PYTHON = os.path.join(ROOT, ".build", "applications", "bin", "python")
# The nodes compile the scripts during the first jobs. A round is extended until it has enough jobs, since they complete in waves.
WARM_UP_JOBS, ROUND_JOBS, ROUND_EXTENSION_MAX = 100, 500, 4


class Requests:
    """Clients that repeat a request."""

    def __init__(self, cluster: timed.TimedContender, clients: int, workload: timed.Workload) -> None:
        self.cluster, self.clients, self.workload = cluster, clients, workload._replace(clients=clients)

    def running(self) -> contextlib.AbstractContextManager:
        return timed.running(self.workload, self.cluster.ports, self.clients)

    def rate(self, seconds: float) -> float:
        return self.cluster.measure_for(seconds, self.workload, self.clients)[0]


class Workers:
    """A job queue's own worker process, which prints a byte for each job. It takes long to start, so it is suspended between the rounds."""

    def __init__(self, cleanup: contextlib.ExitStack, *command: str) -> None:
        self.output = cleanup.enter_context(tempfile.TemporaryFile())
        self.errors = cleanup.enter_context(tempfile.TemporaryFile("w+"))
        self.process = spawn(cleanup, *command, stdout=self.output, stderr=self.errors)
        wait(lambda: self.jobs() > WARM_UP_JOBS, "%s executes no job" % command[-1], 60)
        self.process.send_signal(signal.SIGSTOP)

    def jobs(self) -> int:
        self.errors.seek(0)
        if (text := self.errors.read()) or self.process.poll() is not None:
            sys.exit("bench: a worker failed:\n" + text[:3000])
        return os.fstat(self.output.fileno()).st_size

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        self.process.send_signal(signal.SIGCONT)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGSTOP)

    def rate(self, seconds: float) -> float:
        with self.running():
            time.sleep(2 * timed.WARM_UP_SECONDS)
            before, begun = self.jobs(), time.monotonic()
            for _ in range(1 + ROUND_EXTENSION_MAX):
                if self.jobs() - before < ROUND_JOBS:
                    time.sleep(seconds)
            return (self.jobs() - before) / (time.monotonic() - begun)


Load = Requests | Workers
Start = Callable[[contextlib.ExitStack, GrowingCluster, int], Load]


def requests(row: str) -> Start:
    return lambda _, cluster, clients: Requests(cluster, clients, ROWS[row][1])


def in_cluster_mode(command: str) -> Start:
    return lambda _, cluster, clients: Requests(cluster, clients, clustered.benchmark(cluster.redirect_port, command))


def sidekiq(cleanup: contextlib.ExitStack, cluster: GrowingCluster, clients: int) -> Load:
    return Workers(cleanup, "env", "PORTS=" + " ".join(map(str, cluster.ports)), "ruby", "-W0", "-rsidekiq/cli", "-e",
                   "Sidekiq::CLI.instance.tap(&:parse).run", "--", "-e", "production", "-c", str(clients), "-r", FOLDER + "/sidekiq_worker.rb")


def bullmq(cleanup: contextlib.ExitStack, cluster: GrowingCluster, clients: int) -> Load:
    return Workers(cleanup, APPLICATIONS_PYTHON, FOLDER + "/bullmq_worker.py", str(clients), *map(str, cluster.ports))


# By the names for --tests: the row's label, and how its load starts.
WORKLOADS: dict[str, tuple[str, Start]] = {
    "set": ("SET", requests("set")),
    "get": ("GET", requests("get")),
    "set-p16": ("SET, pipelined", requests("set-p16")),
    "get-p16": ("GET, pipelined", requests("get-p16")),
    "mget": ("MGET of 10", requests("mget")),
    "multi": ("Sidekiq's MULTI", requests("multi")),
    "add-job": ("BullMQ's script", requests("add-job")),
    "sidekiq": ("Sidekiq workers", sidekiq),
    "bullmq": ("BullMQ workers", bullmq),
    "set-cluster": ("SET, cluster mode", in_cluster_mode("set")),
    "get-cluster": ("GET, cluster mode", in_cluster_mode("get")),
}
