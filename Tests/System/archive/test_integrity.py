"""Damaged objects are found, the archiver itself damages nothing, and secrets stay secret."""

import contextlib
import glob
import os
import pathlib
import random
import secrets
import signal
import subprocess
import time

from ..harness import TOOL, nodes, wait
from .load import Load, add_other_state, check_other_state, regroup
from .support import AUXILIARY, archiver_host, children, destroy, helpers, settled_names, time_of, wait_until_archived


def new_key(site):
    """Returns the directive for a key that the site's commands use from now on."""
    site.run("secret", "new", site.path("archive.key"))
    site.key_options = ["--encryption-key-file", site.path("archive.key")]
    return "archive-key-file " + site.path("archive.key")


def damages(name, objects):
    """Ways to damage an object. Each maps names to new contents, or to None for a deletion."""
    data = objects[name]
    for at in 0, random.randrange(len(data)), len(data) - 1:
        yield "byte %d flipped" % at, {name: data[:at] + bytes([data[at] ^ 1 << random.randrange(8)]) + data[at + 1:]}
    for length in 0, random.randrange(len(data)), len(data) - 1:
        yield "truncated to %d bytes" % length, {name: data[:length]}
    yield "missing", {name: None}
    others = [other for other in objects if other != name]
    other = random.choice([other for other in others if os.path.dirname(other) == os.path.dirname(name)] or others)
    yield "swapped with " + other, {name: objects[other], other: data}


def damage_objects(site, *directives):
    cluster = site.primary("initial-groups 2", "archive-base-interval 2", *directives, count=1)
    load = Load(cluster, tellers=1)
    wait(lambda: load.run_for(0.3) or len(site.listing()["backups"]) > 1, "there is a second base backup")
    load.finish()
    # The archiver must not end between a manifest and `head`, which is all that shows the loss of the last manifest.
    settled_names(site, cluster)
    destroy(cluster)
    objects = {name: site.storage.read(name) for name in site.listing()["objects"]}
    last_of_each_kind = {name.split("/")[0]: name for name in objects}
    assert sorted(last_of_each_kind) == ["bases", "chunks", "head", "identity", "manifests"]
    cases = [(name, *damage) for name in site.size(last_of_each_kind.values(), objects) for damage in damages(name, objects)]
    for name, how, changes in cases:
        for changed, data in changes.items():
            site.storage.delete(changed) if data is None else site.storage.write(changed, data)
        done = site.run("archive", "verify", site.storage.url, *site.key_options, code=None)
        assert done.returncode == 1 and any(changed in done.stdout for changed in changes), "%s, %s: %s" % (name, how, done)
        for changed in changes:
            site.storage.write(changed, objects[changed])
    assert site.verify()["bases_compared"] > 0
    return "%d cases in %d objects" % (len(cases), len(objects))


def test_damaged_objects(site):
    print(damage_objects(site))


def test_damaged_encrypted_objects(site):
    print(damage_objects(site, new_key(site)))


def test_archivers_killed_frozen_and_doubled(site):
    cluster = site.primary("initial-groups 4", "archive-base-interval 2", "archive-interval 100")
    load, kills = Load(cluster, tellers=1), site.size(4, 60)

    def start_rival(cleanup):
        return nodes.spawn(cleanup, TOOL, "archive", "run", "--base-interval=1", "-p", str(random.choice(cluster.nodes).port),
                           site.storage.url, env=site.environment, stdin=subprocess.DEVNULL)

    def signal_archivers(number):
        for pid in helpers(cluster):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def wait_for_progress():
        now = time.time()
        wait(lambda: load.run_for(0.1) or time_of(site.listing()["ranges"][-1]["to"]) > now, "the archive advances", 60)
    for turn in range(kills):
        with contextlib.ExitStack() as cleanup:
            rivals = [start_rival(cleanup) for _ in range(1 + turn % 2)]
            load.run_for(random.random() ** 2 * 1.5)
            assert {rival.poll() for rival in rivals} == {None}, "the rivals' exit codes"
            if turn % 6 == 0:
                signal_archivers(signal.SIGKILL)
    wait_for_progress()
    with contextlib.ExitStack() as cleanup:
        # It wakes in the midst of its work, after another has taken over.
        signal_archivers(signal.SIGSTOP)
        try:
            start_rival(cleanup)
            wait_for_progress()
        finally:
            signal_archivers(signal.SIGCONT)
        wait_for_progress()
    load.finish()

    # The others elect a new host, while the archiver of the old one lives on.
    host = archiver_host(cluster)
    life = cluster.serving.pop(host)
    host.process.send_signal(signal.SIGSTOP)
    wait(lambda: site.client(cluster.port)("SET during partition") == "OK", "the others accept writes")
    wait_until_archived(cluster)
    host.process.send_signal(signal.SIGCONT)
    cluster.serving[host] = life
    site.compare_with_latest(cluster)
    assert [site.listing()["gaps"], site.verify()["problems"]] == [[], []]
    load.judge_restores(site, load.random_times(site.size(2, 15)))
    print("%d rounds of kills" % kills)


def test_retention(site):
    window = site.size(3, 8)
    cluster = site.primary("initial-groups 3", "archive-base-interval 2", "archive-retention %d" % window, "archive-interval 100", count=1)
    load, first = Load(cluster, tellers=1), set(site.storage.names("bases/"))

    def kept():
        listing = site.listing()
        span, = listing["ranges"]
        start, end = time_of(span["from"]), time_of(span["to"])
        assert start <= max(end - window, load.sent[0]), span
        return start, end, listing
    for command in ["SKEIN.SPLIT", "SKEIN.MERGE"] * site.size(1, 6):
        load.run_for(site.size(2, 4))
        regroup(cluster, command)
        kept()
        if site.is_long:
            report = site.verify(code=None)
            assert report.get("problems") == [] or "has expired while" in report.get("error", ""), report
    load.run_for(2)
    load.finish()
    wait_until_archived(cluster)
    # Garbage must not stand in for something that was dropped wrongly.
    wait(lambda: time.sleep(0.5) or set(site.storage.names()) - AUXILIARY == set(site.listing()["objects"]),
         "all garbage is deleted", 60)
    start, end, listing = kept()
    assert len(listing["backups"]) >= 2 and not first <= set(listing["objects"]), listing
    assert listing["ranges"][0]["from"] in site.refusal(start - 0.01)
    site.verify()
    backups = [time_of(backup["time"]) for backup in listing["backups"]]
    load.judge_restores(site, [start, end, *site.size([], backups), *[random.uniform(start, end) for _ in range(site.size(1, 15))]])
    print("%.0f of %.0f s are kept" % (end - start, end - load.sent[0]))


def test_markers_and_credentials(site):
    """A cluster without a key shows that the search would find the markers."""
    markers = [secrets.token_urlsafe(12).replace("-", "_") for _ in range(5)]

    def archive(cluster):
        client = site.client(cluster.port)
        assert [client("SET", *markers[:2]), client("ACL", "SETUSER", markers[2])] == ["OK", "OK"]
        assert client("CONFIG", "SET", "archive-url", site.storage.url) == "OK"
        wait_until_archived(cluster)
        assert client("SET", *markers[3:]) == "OK"
        add_other_state(client)
        wait_until_archived(cluster)
        everything = b"".join(name.encode() + data for name, data in site.objects().items())
        # Compression may take a marker's first and last bytes into a match.
        return [marker for marker in markers if marker[3:-3].encode() in everything]
    plain = site.cluster(count=1)
    assert archive(plain) == markers
    destroy(plain)
    for name in site.storage.names():
        site.storage.delete(name)
    directives = new_key(site), "loglevel debug"
    cluster = site.cluster(*directives, count=1)
    assert archive(cluster) == []
    assert "key" in site.report("archive", "list", site.storage.url, code=2)["error"]
    with site.restored() as (client, _):
        assert client("MGET", markers[0], markers[3]) == [markers[1].encode(), markers[4].encode()]
        check_other_state(site, client.port)

    clusters = cluster, site.standby(*directives, count=1)
    hidden = [*site.storage.secrets, pathlib.Path(site.path("archive.key")).read_text().split()[-1]]
    visible = []
    for pid in [pid for each in clusters for pid in helpers(each)]:
        hidden.append(pathlib.Path("/proc/%d/environ" % pid).read_text().split("SKEIN_PASSWORD=")[1].split("\0")[0])
        visible += [pathlib.Path("/proc/%d/cmdline" % each).read_text() for each in [pid, *children(pid)]]
    site.storage.fail()
    assert site.client(cluster.port)("SET one more") == "OK"
    wait(lambda: time.sleep(0.3) or site.status(cluster)["error"], "the archiver reports the failure", 60)
    site.refusal("latest")
    for each in clusters:
        visible += map(str, map(site.client(each.port), ["INFO everything", "CONFIG GET *", "CLIENT LIST", "SLOWLOG GET", "ACL LOG"]))
        visible += [pathlib.Path(path).read_text() for path in glob.glob(each.nodes[0].dir + "*.log")]
        for command in "status", "events":
            site.run(command, "-p", each.port, code=None)
    assert [text for text in visible + site.transcript if any(secret in text for secret in hidden)] == []
