"""Reads the data directories, backups and archives that earlier versions wrote: the files in Tests/Formats.
`test_names` checks that their directives, commands, options, metrics, routes and fields still exist.

A released version's files are never made again. If a test fails, the change would strand users' data."""

import glob
import os
import random
import shutil
import subprocess
import tarfile

import pytest

from ..harness import ROOT, SERVER, TOOL, nodes, run, wait
from ..harness.keys import KINDS, build, contents, random_write
from ..harness.resp import Error, table
from ..harness.site import temporary_site
from . import names

FOLDER = os.path.join(ROOT, "Tests", "Formats")
FAR_FUTURE = 7_000_000_000_000
KEY = "5e" * 32


def execute(client, commands):
    commands = [words.split() if isinstance(words, str) else words for words in commands]
    assert [(words, reply) for words, reply in zip(commands, client.many(commands)) if isinstance(reply, Error)] == [], "errors"


def write(client, phase, is_small):
    """Every type and every kind of cluster state. The names begin with `phase`."""
    chance = random.Random(phase)
    # Without those that would expire, or depend on what has.
    commands = [words for _ in range(20 if is_small else 500) for words in random_write(chance) if not {"PX", "PEXPIRE"} & set(words)]
    client.many(commands)
    for kind in () if is_small else KINDS:
        build(client, kind, 600, 4)
        execute(client, [["RENAME", kind, "%s:large:%s" % (phase, kind)]])
    execute(client, [line.replace("@@", phase) for line in [
        "SET @@:mortal v PXAT %d" % FAR_FUTURE, "HSET @@:hash n 7 f v", "HPEXPIREAT @@:hash %d FIELDS 1 f" % FAR_FUTURE, "SADD @@:numbers 1 2 70000",
        'JSON.SET @@:json $ {"a":[1,2.5,-3,null,true],"b":{"c":"text"}}', "JSON.ARRAPPEND @@:json $.a 9", "BF.RESERVE @@:bloom 0.01 4",
        "BF.MADD @@:bloom a b c d e f g", "GEOADD @@:geo 13.4 52.5 berlin", "FT.CREATE @@ PREFIX 1 @@:hash SCHEMA n NUMERIC f TAG",
        "FT.ALIASADD @@-alias @@", "ACL SETUSER @@ on >secret ~@@:* +get"]] + [
        ["SETRANGE", phase + ":fragmented", 0, b"ab" * (10 if is_small else 600_000)],
        ["FUNCTION", "LOAD", "#!lua name=%s\nredis.register_function('%s', function() return 42 end)" % (phase, phase)],
        ["SKEIN.ETCD", "WRITE", "tenant", 0, 1, 0, "PUT", phase, "value", 0, ""],
        ["CONFIG", "SET", "maxmemory-samples", len(phase)]] + [
        # Together they exceed a log entry.
        ["ACL", "SETUSER", "%s-%d" % (phase, number), "~" + "x" * 20_000] for number in range(0 if is_small else 2)] + [
        ["FT.CREATE", phase + "-filtered", "FILTER", "@n > 1", "SKIPINITIALSCAN", "SCHEMA", "n", "NUMERIC"]])


def observe(site, port):
    """All that `write` has left, as lines of text."""
    client = site.client(port)
    wait(lambda: isinstance(client("DBSIZE"), int), "the node serves")
    # For the types that GET refuses, the error's text is no part of a format.
    lines = ["%r %r" % (key, (kind, None if isinstance(value, Error) else value, expiry)) for key, (kind, value, expiry) in sorted(contents(port).items())]
    for phase in "snapshot", "log":
        for words in [line.replace("@@", phase).split() for line in [
            "JSON.GET @@:json", "BF.MEXISTS @@:bloom a g x y z", "BF.CARD @@:bloom", "FT.SEARCH @@-alias @f:{v} NOCONTENT", "FCALL @@ 0",
            "ACL DRYRUN @@ GET @@:mortal", "CONFIG GET maxmemory-samples"]] + [["SKEIN.ETCD", "READ", "tenant", 0, 1, 0, "RANGE", phase, "", 0, 0, ""]]:
            reply = client(*words)
            assert not isinstance(reply, Error), (words, reply)
            # A restore raises a tenant's revision, but keeps those of its keys.
            lines.append("%r %r" % (words, reply[2][1][0][2] if words[0] == "SKEIN.ETCD" else reply))
        assert site.client(port)("AUTH", phase, "secret") == "OK"
    return lines


def configure(site, folder, name, *lines):
    """Writes the configuration of a node whose directory is `folder`/`name`. Returns the file and the port."""
    port, path = nodes.free_port(), site.path(name + ".conf")
    with open(path, "w") as file:
        file.write("\n".join(["node-name n1", "port %d" % port, "dir " + os.path.join(folder, name), "auto-merge no", *lines,
                              " ".join(key_option(folder)).removeprefix("--")]) + "\n")
    return path, port


def key_option(folder):
    path = os.path.join(folder, "key")
    return ["--encryption-key-file", path] if os.path.exists(path) else []


def start(site, path, port):
    with open(path + ".log", "a") as log:
        process = nodes.spawn(site.cleanup, SERVER, path, stdout=log, stderr=subprocess.STDOUT)
    nodes.wait_until_answering(port)
    return process


def record(site, target, is_encrypted):
    """Each part has the first half of the data in snapshots, and the second half as log entries, with a split and a merge."""
    folder = site.path("files")
    os.mkdir(folder)
    if is_encrypted:
        with open(os.open(os.path.join(folder, "key"), os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
            file.write(KEY + "\n")
    path, port = configure(site, folder, "node", "initial-groups 2")
    process, client = start(site, path, port), site.client(port)
    wait(lambda: client("DEL k") == 0, "the node takes writes")
    run(TOOL, "etcd", "create", "tenant", "-p", port)
    write(client, "snapshot", is_encrypted)
    execute(client, ["SAVE", "CONFIG SET archive-url file://%s/archive" % folder])

    def is_archived():
        fields = client.info("archive")
        return fields.get("archive_lag_ms") == "0" and fields["archive_last_cut_time"] != "0"
    wait(is_archived, "the archive has its bases")
    run(TOOL, "group", "split", 1, "-p", port)
    run(TOOL, "group", "merge", max(int(group["number"]) for group in table(port, "SKEIN.GROUPS")), 2, "-p", port)
    write(client, "log", is_encrypted)
    wait(is_archived, "the archive has all writes")
    # Or a test would write to this path.
    assert client("CONFIG", "SET", "archive-url", "") == "OK"
    with open(os.path.join(folder, "expected.txt"), "w") as file:
        file.write("\n".join(observe(site, port)))
    # A backup makes new snapshots.
    process.kill()
    process.wait()
    shutil.copytree(os.path.join(folder, "node"), os.path.join(folder, "killed"))
    start(site, path, port)
    wait(lambda: site.client(port)("DEL k") == 0, "the node takes writes")
    run(TOOL, "backup", "take", os.path.join(folder, "backups"), "-p", port, *key_option(folder))

    def anonymous(entry):
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        return None if entry.name.split("/")[0] == "node" or entry.name.endswith(("/reserve", ".founded")) else entry
    with tarfile.open(target, "w:xz") as archive:
        for name in sorted(os.listdir(folder)):
            archive.add(os.path.join(folder, name), name, filter=anonymous)


@pytest.mark.parametrize("fixture", sorted(glob.glob(FOLDER + "/*.tar.xz")), ids=os.path.basename)
@pytest.mark.parametrize("source", ["directory", "backup", "archive"])
def test_read(site, fixture, source):
    folder = site.path("files")
    os.mkdir(folder)
    run("tar", "--no-same-owner", "-xf", fixture, "-C", folder)
    path, port = configure(site, folder, "killed" if source == "directory" else "restored")
    key = key_option(folder)
    if source == "directory":
        run(TOOL, "check", folder + "/killed", *key)
    elif source == "backup":
        run(TOOL, "backup", "verify", folder + "/backups", *key)
        run(TOOL, "restore", folder + "/backups", "--config", path, *key)
    else:
        run(TOOL, "archive", "verify", "file://%s/archive" % folder, *key)
        run(TOOL, "restore", "--archive", "file://%s/archive" % folder, "--at", "latest", "--config", path, *key)
    with open(os.path.join(folder, "expected.txt")) as file:
        expected = file.read().split("\n")
    # The second time, from the snapshots that this program has written.
    for _ in range(2):
        process = start(site, path, port)
        found = observe(site, port)
        assert sorted(set(found) ^ set(expected)) == [], "differences"
        wait(lambda: site.client(port).info("raft")["raft_cluster_version"] == "8", "the cluster version has risen")
        assert site.client(port)("SAVE") == "OK"
        process.kill()
        process.wait()


def current_names(site):
    path, port = configure(site, site.dir, "node")
    start(site, path, port)
    client = site.client(port)
    wait(lambda: client("DEL k") == 0, "the node takes writes")
    return names.current(client)


def test_names(site):
    found = current_names(site)
    promised = {pair for path in glob.glob(FOLDER + "/*-names.txt") for pair in names.read(path)}
    assert promised, "no names are recorded"
    assert sorted((kind, name) for kind, name in promised if name not in found[kind]) == [], "names that are gone"


def main():
    """`scripts/test record-formats` writes the files of this version."""
    stem = os.path.join(FOLDER, ".".join(run(SERVER, "--version").split()[1].split(".")[:2]))
    for name in "plain", "encrypted":
        with temporary_site() as site:
            record(site, "%s-%s.tar.xz" % (stem, name), name == "encrypted")
    with temporary_site() as site:
        names.write(stem + "-names.txt", current_names(site))
