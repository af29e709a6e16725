"""Configuration and ACL files that were written for Redis, or saved by other editors."""

import os

import pytest

from ..harness import SERVER, run
from ..harness.resp import call
from .support import fields

BYTE_ORDER_MARK = "\ufeff"


def test_comment_after_list(site):
    refusal = site.node("n1", "maxmemory-evict-prefixes cache: # never session: keys").refusal()
    assert "maxmemory-evict-prefixes" in refusal and "a comment needs a line of its own" in refusal


def test_comment_in_config_set(site):
    node = site.node("n1").start().ready()
    for start in "cache: #", "cache:#", "cache: ;", "cache: //", "#":
        assert b"seems to include a comment" in call(node.port, "CONFIG", "SET", "maxmemory-evict-prefixes", start + " never session: keys")
    assert call(node.port, "CONFIG", "SET", "maxmemory-evict-prefixes", "cache: #tag: user#") == b"+OK"


def test_include_pattern(site):
    os.mkdir(site.path("conf.d"))
    node = site.node("n1", "include " + site.path("conf.d/*.conf"))
    node.write()
    run(SERVER, node.file, "--check-config")
    for name, text in ("2.conf", "timeout 2000\n"), ("1.conf", BYTE_ORDER_MARK + "maxclients 77\ntimeout 1000\n"), ("3.old", "port x"):
        site.file("conf.d/" + name, text)
    assert fields(node.start().ready().client()("CONFIG", "GET", "timeout", "maxclients")) == {"timeout": b"$2000", "maxclients": b"$77"}
    site.file("conf.d/4.conf", "\nport x\n")
    assert "4.conf:2:" in run(SERVER, node.file, "--check-config", code=1)
    for name in "absent/*.conf", "absent.conf":
        refusal = site.node("n2", "include " + name).refusal()
        assert "No such file or directory" in refusal and "working directory" in refusal, refusal


def test_rewrite_with_included_users(site):
    node = site.node("n1", "include " + site.file("users.conf", "user bob on >secret ~* +@all\n"), "user eve on >secret ~* +@all")
    client = node.start().ready().client()
    client.ok("ACL", "SETUSER", "new", "on", ">secret")
    client.ok("CONFIG", "REWRITE")
    run(SERVER, node.file, "--check-config")
    assert [line.split()[1] for line in run("grep", "^user", node.file).splitlines()] == ["default", "eve", "new"]
    for change in ("SETUSER", "bob", "off"), ("DELUSER", "bob"):
        client("ACL", *change)
        assert b"except for these users, whose lines are in an included file: bob" in client("CONFIG", "REWRITE")


@pytest.mark.parametrize("lines, warning", [
    (["requirepass secret", "user default on nopass ~* +@all"], "requirepass: it has no effect"),
    (["maxmemory-evict-prefixes cache:*"], "* is no wildcard")])
def test_lines_without_the_intended_effect(site, lines, warning):
    node = site.node("n1", *lines)
    node.write()
    assert warning in run(SERVER, node.file, "--check-config")


def test_acl_file_of_valkey(site):
    path = site.file("users.acl", BYTE_ORDER_MARK + "user app on >secret ~app:* alldbs -@all +get (~other:* alldbs +set)\r\n")
    client = site.node("n1", "aclfile " + path).start().ready().client("app", "secret")
    client.ok("SET", "other:key", 1)
    assert client("GET", "other:key")[:7] == b"-NOPERM"


@pytest.mark.parametrize(("text", "expected"), [
    ("user app on >secret ~app:* +get # never +@all", "a comment needs a line of its own"),
    ("# users\ruser default off\r", "not with CR alone"),
    ("role viewer ~* +@read", "no roles"),
    ("user app on >secret role=viewer", "no roles"),
    ("user app on >secret db=1 +@all", "key patterns"),
    ("user app on >secret +vadd", "delete the rule"),
])
def test_acl_refusal_names_the_cause(site, text, expected):
    refusal = site.node("n1", "aclfile " + site.file("users.acl", text)).refusal()
    assert expected in refusal and "secret" not in refusal.replace(site.path(""), ""), refusal
