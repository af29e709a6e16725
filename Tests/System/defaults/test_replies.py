"""A reply that holds the only copy of a job survives the leader."""

import signal

from ..harness import wait
from ..harness.resp import encoded, info


def test_job_popped_through_a_node_without_a_replica(site):
    members = site.cluster(4, "replication-factor 3", "initial-groups 1", "auto-split no", "request-timeout 60000",
                           "election-timeout 2000", "heartbeat-interval 200")  # fmt: skip

    def replica(node):
        return dict(field.split("=") for field in info(node.port, "raft").get("raft_group1", "role=none").split(","))

    def send_signal(number, *nodes):
        for node in nodes:
            node.process.send_signal(number)

    # No socket's buffers can hold it.
    job = b"j" * (24 << 20)
    assert site.client(members[0].port)("RPUSH", "jobs", job) == 1
    leader, = (node for node in members if replica(node)["role"] == "leader")
    origin, = (node for node in members if replica(node)["role"] == "none")
    followers = [node for node in members if node not in (leader, origin)]
    worker = origin.client()

    # The pop is logged before its node freezes, and committed afterwards.
    send_signal(signal.SIGSTOP, *followers)
    last = replica(leader)["last"]
    worker.send(encoded("LPOP", "jobs"))
    wait(lambda: replica(leader)["last"] != last, "the leader has logged the pop")
    send_signal(signal.SIGSTOP, origin)
    send_signal(signal.SIGCONT, *followers)
    wait(lambda: site.client(followers[0].port)("LLEN jobs") == 0, "the job is popped")
    leader.kill()
    send_signal(signal.SIGCONT, origin)
    reply = worker.reply()
    assert (reply[:80], len(reply)) == (b"$" + job[:79], len(job) + 1)
