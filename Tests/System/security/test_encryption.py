"""Encryption at rest, and a search for plaintext in all files and on all links."""

import glob
import json
import os
import pathlib
import shutil
import socket
import threading
import time

from ..harness import TOOL, run, wait
from ..harness.resp import log_in
from ..harness.site import PRIVATE_NETWORK, Site
from .support import digests, files

MARKER = b"MARKER-6b1f0c93d2a7"


def fill(client, prefix, count=200):
    for number in range(count):
        client.ok("SET", b"%s:%s:%d" % (MARKER, prefix, number), MARKER + os.urandom(2000))


def save(client):
    client("BGSAVE")
    wait(lambda: b"rdb_bgsave_in_progress:0" in client("INFO", "persistence"), "the snapshots are written")


def encrypted_node(site):
    """A stopped node with 400 keys, half of them in a snapshot."""
    key = site.secret("data.key")
    node, = site.cluster(1, "encryption-key-file " + key, "initial-groups 2")
    fill(node.client(), b"early")
    save(node.client())
    fill(node.client(), b"late")
    node.kill()
    return node, key


def test_wrong_key_changes_nothing(site):
    node, key = encrypted_node(site)
    before, wrong = digests(node.dir), site.secret("wrong.key")
    for path, reason in (wrong, "wrong key"), ('""', "it is encrypted"):
        node.lines.append("encryption-key-file " + path)
        assert reason in node.refusal()
        option = ["--encryption-key-file", path] * (path == wrong)
        for command in ["check"], ["check", "--repair"], ["recover", "--force"]:
            assert reason in run(TOOL, *command, node.dir, *option, code=None), command
        assert digests(node.dir) == before
    run(TOOL, "check", node.dir, "--encryption-key-file", key)
    node.lines.append("encryption-key-file " + key)
    assert node.start().ready().client()("DBSIZE") == b":400"

    plain, = site.cluster(1)
    plain.stop()
    plain.lines.append("encryption-key-file " + key)
    assert "it is not encrypted" in plain.refusal()


def test_damage_is_not_a_wrong_key(site):
    node, key = encrypted_node(site)
    with open(os.path.join(node.dir, "directory-key"), "r+b") as file:
        file.seek(50)
        file.write(b"#")
    assert node.start().ready().client()("DBSIZE") == b":400"
    node.kill()
    with open(max(glob.glob(node.dir + "/*.snap"), key=os.path.getsize), "r+b") as file:
        file.seek(5000)
        file.write(b"damage")
    report = run(TOOL, "check", node.dir, "--encryption-key-file", key, code=None)
    assert "damaged" in report and "wrong key" not in report, report


def test_retire_saves_keys_that_it_cannot_check(site):
    key = site.path("unused.key")
    for step in "new", "add", "promote":
        run(TOOL, "secret", step, key)
    before = pathlib.Path(key).read_text()
    run(TOOL, "secret", "retire", key)
    [saved] = pathlib.Path(site.dir).glob("unused.key.before-*")
    assert saved.read_text() == before != pathlib.Path(key).read_text() and saved.stat().st_mode & 0o077 == 0


def test_key_rotation(site):
    node, key = encrypted_node(site)
    old = shutil.copy(key, site.path("old.key"))
    node.start().ready()
    run(TOOL, "secret", "add", key)
    run(TOOL, "secret", "promote", key)
    node.logs("directory-key-rewrapped")
    run(TOOL, "secret", "retire", key)
    node.kill()
    assert "wrong key" in run(TOOL, "check", node.dir, "--encryption-key-file", old, code=None)
    assert node.start().ready().client()("DBSIZE") == b":400"


def test_overwritten_tail_has_new_nonces(site):
    """Two copies of a directory write long runs of zeros at the same place. With equal nonces, these would be equal."""
    node, _ = encrypted_node(site)
    shutil.copytree(node.dir, site.path("copy"))
    old, tails = b"".join(files(node.dir).values()).replace(bytes(4096), b""), []
    for _ in range(2):
        client = node.start().ready().client()
        client.ok("SET", "zeros", bytes(100_000))
        node.kill()
        data = b"".join(content for path, content in files(node.dir).items() if "wal-" in path)
        tails.append({piece for at in range(0, len(data), 4096) if len(set(piece := data[at:at + 32])) > 20 and piece not in old})
        last = data.replace(bytes(4096), b"")
        if len(tails) == 1:
            shutil.rmtree(node.dir)
            shutil.copytree(site.path("copy"), node.dir)
    assert len(tails[0]) > 20 and not any(piece in last for piece in tails[0])


def test_backup_restore_and_recover(site):
    key = site.secret("data.key")
    members = site.cluster(3, "encryption-key-file " + key, "initial-groups 4")
    fill(members[0].client(), b"early")
    members[0].client().ok("ACL", "SETUSER", "app", "on", ">x", "+dbsize")
    option, backups = ("--encryption-key-file", key), site.path("backups")
    assert "--plaintext" in run(TOOL, "backup", "take", backups, "-p", members[0].port, code=1)
    run(TOOL, "backup", "take", backups, "-p", members[0].port, *option)
    backup, = glob.glob(backups + "/*/")
    run(TOOL, "backup", "verify", backup, *option)
    for wrong in (), ("--encryption-key-file", site.secret("wrong.key")):
        report = run(TOOL, "backup", "verify", backup, *wrong, code=None)
        assert "encrypted" in report and "damaged" not in report, report

    new = site.node("new", "encryption-key-file " + site.secret("new.key"))
    new.write()
    assert "encrypted" in run(TOOL, "restore", backup, "--config", new.file, code=None)
    run(TOOL, "restore", backup, "--config", new.file, *option)
    assert new.start().ready().client("app", "x")("DBSIZE") == b":200"

    fill(members[0].client(), b"late")
    time.sleep(0.5)
    for node in members:
        node.kill()
    merged = site.node("n1", "encryption-key-file " + key)
    run(TOOL, "recover", members[0].dir, members[1].dir, "--into", merged.dir, "--node-name", "n1", "--force", *option)
    assert merged.start().ready().client("app", "x")("DBSIZE") == b":400"
    run(TOOL, "recover", members[0].dir, "--force", *option)
    members[0].lines.pop()
    assert members[0].start().ready().client()("DBSIZE") == b":400"
    for node in new, merged, members[0]:
        node.kill()
    assert [path for path, data in files(site.dir).items() if MARKER in data] == []


def test_no_plaintext_anywhere(site):
    """Runs `search` in a network namespace, where it may capture all packets. The control shows that it finds plaintext."""
    found = {}
    for mode in "control", "secure":
        os.mkdir(site.path(mode))
        found[mode] = json.loads(Site(site.path(mode)).in_child(PRIVATE_NETWORK, search, mode == "secure"))
    assert found["control"]["places"] == ["backup", "client link", "http link", "peer link", "snapshot", "wal"]
    assert found["secure"]["places"] == []
    print("%d MB captured" % (found["secure"]["bytes"] >> 20))


def search(site, is_secure):
    packets = []
    tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x0800))
    tap.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 20)

    def capture():
        while True:
            packets.append(tap.recv(1 << 17))
    threading.Thread(target=capture, daemon=True).start()
    authority, key = site.authority(), site.secret("data.key")
    context = authority.context() if is_secure else None
    lines = ["port 0", "tls-port {tls}", "tls-auth-clients no", *authority.directives(), "http-tls yes",
             "cluster-secret-file " + site.secret(), "encryption-key-file " + key] * is_secure
    # The password is a marker, too.
    members = site.cluster(3, "initial-groups 4", "http-port {http}", "requirepass " + MARKER.decode(), *lines, tls=context)
    port = members[0].tls if is_secure else members[0].port
    client = log_in(port, MARKER, tls=context)
    fill(client, b"early")
    client("PUBLISH", MARKER, MARKER)
    client("EVAL", b"return redis.call('mset', KEYS[1], '%s', KEYS[2], 1)" % MARKER, 2, "a", "b")
    members[0].serves_http(context)
    assert members[0].request("PUT", "/set/key", json.dumps(MARKER.decode()), MARKER.decode(), context)[0] == 200
    save(client)
    # An emptied node gets snapshots from its peers.
    members[2].kill()
    shutil.rmtree(members[2].dir)
    members[2].start().ready(context)
    options = ["-p", port] + ["--cacert", authority.file] * is_secure
    run(TOOL, "status", "--wait", *options, env={"SKEIN_PASSWORD": MARKER.decode()})
    run(TOOL, "backup", "take", site.path("backup"), *options, *["--encryption-key-file", key] * is_secure,
        env={"SKEIN_PASSWORD": MARKER.decode()})
    links = {port: kind for node in members for port, kind in (
        (node.port, "client link"), (node.tls, "client link"), (node.http, "http link"), (node.peer_port, "peer link"))}
    places = {links.get(int.from_bytes(packet[34:36], "big")) or links.get(int.from_bytes(packet[36:38], "big"), "other link")
              for packet in packets if MARKER in packet}
    for path, data in files(site.dir).items():
        if MARKER in data and not path.endswith(".conf"):
            places.add("backup" if "/backup/" in path else "snapshot" if path.endswith(".snap") else "wal" if "/wal" in path else
                       path if is_secure else "wal")
    print(json.dumps({"places": sorted(places), "bytes": sum(map(len, packets))}))
