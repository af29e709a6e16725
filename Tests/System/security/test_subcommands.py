"""Every subcommand of `skein` on a cluster that follows the production checklist: used rightly, and by mistake."""

import contextlib
import re
import socket

from ..harness import SERVER, TOOL, nodes, run, wait
from ..harness.marks import slow
from ..harness.tenant_snapshot import sealed
from .production import Production
from .support import Load

# In the order in which they run: the arguments, and a text that the output must have. The first argument of a subcommand
# without --host is a path, or the URL of an archive.
CASES = {
    "status": ("--wait", "It is safe to stop one node"),
    "set": ("greeting hello", "OK"),
    "get": ("greeting", "hello"),
    "list": ("greet", "greeting"),
    "backup take": ("{site}/backups {key}", ": 1 key"),
    "export": ("{site}/dump.rdb {key}", ": 1 key"),
    "del": ("greeting", "1"),
    "import": ("{site}/dump.rdb", "imported 1 key"),
    "watch": ("load: --limit 1", "set\tload:"),
    "bench": ("-d 0.1 -c 2 --keys 5", "PER SECOND"),
    "verify": ("-d 1 --report {site}/verify.html", "No anomaly"),
    "top": ("", "commands/s"),
    "config set": ("maxclients 900", "n3: ok"),
    "config get": ("maxclients", "maxclients 900"),
    "config diff": ("", "no differences"),
    "events": ("--kind setting-changed", 'set maxclients to "900"'),
    "config unset": ("maxclients", "cluster: ok"),
    "node transfer-leader": ("1 n2", "leads group 1"),
    "group split": ("1", "has the slots 8192 to 16383"),
    "group list": ("", "8192-16383"),
    "node add": ("127.0.0.1:{spare.tls} --cluster-port {spare.peer_port}", "member"),
    "node list": ("", "n4"),
    "balance": ("", ""),
    "node drain": ("n4", "is drained"),
    "node remove": ("n4", "is no longer a member"),
    "group merge": ("2 1", "group 3 has the slots 0 to 16383"),
    "etcd create": ("team", "created team"),
    "etcd set": ("team --retention 90s", "changed team"),
    "etcd restore": ("team {site}/tenant.snapshot", "restored 1 key"),
    "etcd list": ("", "90s"),
    "etcd delete": ("team --yes", "deleted team"),
    "archive status": ("", "archiver on n"),
    "archive list": ("file://{site}/archive {key}", "restorable: "),
    "archive verify": ("file://{site}/archive {key}", "intact"),
    "archive backup": ("", "base backup complete"),
    "archive prune": ("file://{site}/archive {key} --retention 3600", "0 objects of old history"),
    "promote": ("", "promoted in"),
    "backup list": ("{site}/backups", "KEYS"),
    "backup verify": ("{site}/backups {key}", "intact, 1 key"),
    "restore": ("{site}/backups --config {restored.file} {key}", "restored 1 key into"),
    "check": ("{restored.dir} {key}", "sound"),
    "recover": ("{restored.dir} {key}", "cluster"),
    "secret new": ("{site}/new.secret", "in use"),
    "secret add": ("{site}/new.secret", "accepted"),
    "secret promote": ("{site}/new.secret", "accepted"),
    "secret retire": ("{site}/new.secret", "in use"),
}


def helps(*command):
    """The help texts of a command and all its subcommands, by name."""
    text = run(TOOL, *command, "--help")
    found = {" ".join(command): text}
    for name in re.findall(r"(?m)^  ([a-z][a-z-]*)(?: \(default\))?(?:  |$)", text.partition("SUBCOMMANDS:")[2]):
        found.update(helps(*command, name))
    return found


def fails(*words, naming, env=None):
    output = run("sh", "-c", '! "$@"', "sh", TOOL, *words, env=env)
    assert naming in output and "Fatal" not in output, (words, naming, output)


def use_all(site, login, make_mistakes):
    texts = {name: text for name, text in helps().items() if "SUBCOMMANDS:" not in text}
    assert sorted(texts) == sorted(CASES), "the subcommands"
    cluster = Production(site, 3, "archive-url file://" + site.path("archive"))
    wait(lambda: re.search(rb"archive_last_cut_time:[1-9]", cluster.client()("INFO", "archive")), "the archive has a backup")
    spare, restored = cluster.node("n4", "join yes").start(), cluster.node("r1")
    restored.write()
    node, closed = cluster.members[0], "127.0.0.1:%d" % nodes.free_port()
    proof = cluster.options(login)[4:]
    wrong_key = site.secret("wrong.key")
    with open(site.path("tenant.snapshot"), "wb") as file:
        file.write(sealed("SKEIN-ETCD-SNAPSHOT 1 5", "LOAD k v 2 2 1 0", "END"))
    standby = cluster.node("s1", 'archive-url ""', "standby-of file://" + site.path("archive"))
    for name, (text, expected) in CASES.items():
        if name == "promote":
            node = cluster.ready(standby.start())
        arguments = text.format(site=site.dir, key="--encryption-key-file " + cluster.key_file, spare=spare, restored=restored).split()
        command, is_online = name.split(), "--host <host>" in texts[name]
        address = ["-h", "localhost", "-p", node.tls] * is_online
        if make_mistakes:
            fails(*command, *arguments, *address, *proof * is_online, "--no-such-option", naming="--no-such-option")
            fails(*command, *arguments, "-h", naming="-h")
        if make_mistakes and is_online:
            # This one waits for an address that does not reply, because the node may be restarting.
            fails(*command, *arguments, *["--timeout", 0] * (name == "status"), "-h", closed, *proof, naming=closed)
            fails(*command, *arguments, "-h", "", *proof, naming="empty")
            anonymous = [*command, *arguments, *address, "--cacert", cluster.authority.file]
            fails(*anonymous, "--user", "admin", naming="WRONGPASS", env={"SKEIN_PASSWORD": "wrong"})
            fails(*anonymous, naming="NOAUTH")
        elif make_mistakes:
            fails(*command, "-h", "localhost", *arguments, naming="-h")
            scheme = "file://" * (command[0] == "archive")
            fails(*command, scheme + site.path("no/such/path"), *arguments[1:], naming=site.path("no/such/path"))
            if not scheme:
                fails(*command, "s3://bucket/x", *arguments[1:], naming="local path")
            if cluster.key_file in arguments:
                fails(*command, *[wrong_key if word == cluster.key_file else word for word in arguments], naming="key")
        with Load(cluster.client) if name == "watch" else contextlib.nullcontext():
            output = run(TOOL, *command, *arguments, *address, *proof * is_online)
        assert expected in output, (name, output)


@slow
def test_with_a_password_and_with_mistakes(site):
    use_all(site, "password", make_mistakes=True)


def test_with_a_certificate(site):
    use_all(site, "certificate", make_mistakes=False)


def test_exit_code_zero_means_done(site):
    node, = site.cluster(1)
    client = node.client()
    client.ok("SET", "key", "value")
    for words in ["-h", "127.0.0.1", "-p", node.port, "get", "key"], ["--host=127.0.0.1:%d" % node.port, "get", "--", "key"]:
        assert run(TOOL, *words) == "value"
    assert "SUBCOMMANDS" in run(TOOL, "-h")
    for words in [], ["node"], ["config"], ["-h", "status"], ["status", "-host", "localhost"], ["status", "-h", "redis://localhost"], ["status", "-u", ""]:
        run(TOOL, *words, code=64)
    run(SERVER, "-h", "10.0.0.1", code=1)
    assert "cannot write the output" in run("sh", "-c", '"$0" secret new >/dev/full', TOOL, code=1)

    run(TOOL, "set", "numbered", "1", "-u", "redis://127.0.0.1:%d/3" % node.port)
    assert [client("EXISTS", "numbered"), client("SELECT", 3), client("EXISTS", "numbered")] == [b":0", b"+OK", b":1"]

    # From an empty directory, which must stay empty.
    elsewhere = "sh", "-c", 'mkdir -p "$0" && cd "$0" && ! "$@" && rmdir "$0"', site.path("empty")
    for place in "s3://bucket/x", "file:///backups", "redis:/typo", "backup@vault:/backups":
        for words in [[name, place, "-p", node.port] for name in ("backup", "export", "import")] + [["recover", node.dir, "--into", place]]:
            assert "local path" in run(*elsewhere, TOOL, *words)
        for directive in "--dir", "--backup-dir":
            assert "local path" in run(*elsewhere, SERVER, directive, place, "--check-config")


def test_logins_are_bytes(site):
    """Swift's strings join a delimiter with a combining mark, end lines at U+2028, and repair what is not UTF-8."""
    node, = site.cluster(1, "ordered-index no")
    admin = node.client()
    logins = {"Kate": b"\xff\xfe", "\u212Aate": "\u0301a\u2028b".encode()}
    for user, password in logins.items():
        admin.ok("ACL", "SETUSER", user, "on", b">" + password, "+@all", "~%s:*" % user)
        admin.ok("SET", user + ":key", user)
    for user, password in logins.items():
        with open(site.path("password"), "wb") as file:
            file.write(password + b"\n")
        url = "redis://%s:%s@127.0.0.1:%d" % (user, "%ff%fe" if user == "Kate" else password.decode(), node.port)
        for options in ["-p", node.port, "--user", user, "--password-file", file.name], ["-u", url]:
            assert run(TOOL, "get", user + ":key", *options) == user
    admin.ok("MSET", "*\u0301a", 1, "b\u0301a", 1)
    assert run(TOOL, "list", "*\u0301", "-p", node.port) == "*\u0301a\n"
    node.stop()
    kelvin = site.node("K").start().ready()
    fails("node", "drain", "\u212A", "-p", kelvin.port, naming="there is no node")


def test_passwords_leave_the_process_list(site):
    listener = site.cleanup.enter_context(socket.create_server(("127.0.0.1", 0)))
    listener.settimeout(30)
    address = "127.0.0.1:%d" % listener.getsockname()[1]
    for words in (["status", "-a", "hunter2"], ["status", "--password=hunter2"], ["--url=redis://admin:hunter2@" + address, "get", "k"],
                  ["config", "set", "requirepass", "hunter2"], ["import", "redis://:hunter2@source"]):
        process = nodes.spawn(site.cleanup, TOOL, *words, "--host", address)
        with listener.accept()[0]:
            shown = run("cat", "/proc/%d/cmdline" % process.pid)
            process.kill()
        assert address in shown and "hunter2" not in shown, shown
