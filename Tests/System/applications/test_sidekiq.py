"""Sidekiq with the initializers of docs/using/applications.md. Debian 12 has version 6, and requirements.sh unpacks version 7."""

import os
import time

import pytest

from ..harness import ROOT, SLOWDOWN, wait
from ..harness.marks import variants
from ..harness.recipes import await_progress, examples, fail_each_node, section
from ..harness.site import Background

APPLICATION = os.path.join(os.path.dirname(__file__), "sidekiq_app.rb")
THREADS = 5


@variants("fault", ["kill", "freeze"], slow=["freeze"])
@pytest.mark.parametrize("version", [6, 7])
def test_sidekiq_through_failovers(site, version, fault):
    """No acknowledged job is lost, and both programs continue. The page warns that a job is lost if its node dies during BRPOP,
    so all threads of the worker are inside a job whenever a node fails."""
    nodes = site.skein(3)
    initializers = examples(section("docs/using/applications.md", "Sidekiq", nodes.ports), "ruby")
    site.file("initializer.rb", initializers[0 if version == 7 else 1])
    # The final colon stands for the installed gems. Ruby takes the newest version that it finds.
    gems = ROOT + "/.build/sidekiq-7/usr/share/rubygems-integration/all:" if version == 7 else ":"
    ruby = "env", "TEST_DIRECTORY=" + site.dir, "GEM_PATH=" + gems, "ruby", "-W0"
    worker = Background(site, [*ruby, "-rsidekiq/cli", "-e", "Sidekiq::CLI.instance.tap(&:parse).run", "--", "-c", str(THREADS), "-r", APPLICATION])
    producer = Background(site, [*ruby, APPLICATION])

    def recorded(name):
        for program in worker, producer:
            assert not program.process.poll(), program.output()[-3000:]
        with open(site.path(name), "a+") as file:
            file.seek(0)
            return file.read().splitlines()

    def hold_worker():
        """Returns a file. All threads stay inside their jobs until it is removed."""
        hold = site.path("hold-%d" % time.monotonic_ns())
        open(hold, "w").close()
        wait(lambda: recorded("held").count(hold) == THREADS, "all threads are inside a job", 60)
        return hold

    hold = hold_worker()
    for _ in fail_each_node(nodes, fault):
        await_progress(lambda: len(recorded("acknowledged")), "jobs are enqueued without the node")
        os.remove(hold)
        await_progress(lambda: len(recorded("executed")), "jobs are executed without the node")
        hold = hold_worker()
    os.remove(hold)
    site.file("stop", "")
    producer.process.wait(60 * SLOWDOWN)
    wait(lambda: set(recorded("acknowledged")) <= set(recorded("executed")), "every acknowledged job is executed", 60)
    # Sidekiq repeats neither a command that a node has refused, nor (in version 6) a pipeline that has had its first reply.
    assert len(recorded("failed")) <= 2 * nodes.count, recorded("failed")
    [found] = recorded("version")
    assert found.startswith("%d." % version)
    print("measured: Sidekiq %s executed all %d jobs" % (found, len(recorded("acknowledged"))))
