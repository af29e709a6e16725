"""Takes examples from the documents, and takes the programs that use them through failovers."""

import os
import re
import signal

from . import ROOT, wait


def section(page, heading, ports=(), redirect_ports=()):
    """A page's text from this heading to the next one of level two, with these ports instead of 7001... and 7101..."""
    with open(os.path.join(ROOT, page), encoding="utf-8") as file:
        text = re.split(r"\n#+ %s\n" % re.escape(heading), file.read())[1].split("\n## ")[0]
    actual = {str(first + offset): str(port) for first, some in ((7001, ports), (7101, redirect_ports)) for offset, port in enumerate(some)}
    return re.sub(r"\b7[01]0[123]\b", lambda port: actual.get(port.group(), port.group()), text)


def examples(text, language):
    return re.findall(r"```%s\n(.*?)```" % language, text, re.S)


def fail_each_node(nodes, fault):
    """Yields three times. Each time another node, the leader if it has not had its turn, has just been killed or frozen. It returns afterwards."""
    remaining = list(range(1, nodes.count + 1))
    while remaining:
        leader = wait(nodes.leader, "a node leads")
        node = leader if leader in remaining else remaining[0]
        remaining.remove(node)
        if fault == "kill":
            nodes.kill(node)
            yield
            nodes.start()
        else:
            nodes.send_signal(node, signal.SIGSTOP)
            try:
                yield
            finally:
                nodes.send_signal(node, signal.SIGCONT)
            nodes.start()


def await_progress(count, what, more=50):
    """Waits until `count()` has grown by more than the requests that can be in flight."""
    before = count()
    wait(lambda: count() >= before + more, what, 60)
