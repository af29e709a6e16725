"""A cluster that is set up by the checklist of docs/operating/production.md, for the tests of any tool."""

import base64
import json
import os
import re
import subprocess
import time

from ..harness import ROOT, TOOL, run
from ..harness.resp import log_in
from ..harness.site import Site


def printed(document, heading):
    """The code blocks in a section of a file in docs/."""
    with open(os.path.join(ROOT, "docs", document), encoding="utf-8") as file:
        section = file.read().split("\n## %s\n" % heading)[1].split("\n## ")[0]
    return re.findall(r"(?s)```\w*\n(.*?)```", section)


class Production:
    """Runs the checklist's commands, and starts `count` nodes with its directives and then `lines`. They have TLS only, an
    audit log and encrypted files; with `gateway` also HTTPS and tokens. `site` needs only a `directory`, which stands for
    /etc/skein, and a `cleanup`. With `start=False`, change the `members` and call `start`.

    The user `admin` logs in with `password` over `context`, with `token()`, or with `certificate` (its file and its key's)
    over `certified`. Each node has an `audit_log`; all have the same `backup_dir`."""

    def __init__(self, site, count=3, *lines, gateway=False, start=True):
        self.site = site = Site(site.dir, site.cleanup)
        secrets, self.directories, directives, tokens, self.check = printed("operating/production.md", "Steps")
        self.authority = site.authority()
        for source, name in zip(self.authority.issue("node"), ("node.crt", "node.key")):
            os.rename(source, site.path(name))
        self.shell(secrets)
        self.password_file, self.key_file = site.path("admin.password"), site.path("data.key")
        self.password = run("cat", self.password_file).strip()
        self.certificate = self.authority.issue("admin")
        self.context, self.certified = self.authority.context(), self.authority.context(*self.certificate)
        self.has_gateway = gateway
        if gateway:
            run("openssl", "genrsa", "-out", site.path("jwt.key"), 2048)
            run("openssl", "rsa", "-in", site.path("jwt.key"), "-pubout", "-out", site.path("jwt.pub"))
        self.printed = dict(line.split(" ", 1) for line in (directives + tokens).splitlines())
        # The checklist must name these; their values are the site's.
        local = {"node-name": "{name}", "initial-cluster": None, "bind": "*", "tls-port": "{tls}", "http-port": "{http}"}
        assert {*local, "dir", "backup-dir"} <= set(self.printed), self.printed
        self.lines = ["%s %s" % (name, self.localized(value, "{dir}")) for name, value in {**self.printed, **local}.items()
                      if value and (gateway or not name.startswith("http-"))] + list(lines)
        self.members = [self.install(node) for node in site.members(count, *self.lines)]
        if start:
            self.start()

    def localized(self, text, directory=""):
        """Replaces a machine's paths and user by those of the site, and of the node with this data directory."""
        places = {"/etc/skein": self.site.dir, "/var/lib/skein": directory, "/var/log/skein": directory + "-log",
                  "/var/backups/skein": self.site.path("backups"), "/usr/local/bin": os.path.dirname(TOOL),
                  "skein:skein": "%d:%d" % (os.getuid(), os.getgid())}
        return re.sub("|".join(places), lambda match: places[match[0]], text)

    def shell(self, script, node=None):
        """Runs commands from a document as if on the machine of `node`, which the document calls 10.0.0.1."""
        if node:
            script = script.replace("10.0.0.1:6379", "localhost:%d" % node.tls)
        return run("sh", "-ec", self.localized(script, node.dir if node else ""),
                   env={"PATH": os.path.dirname(TOOL) + ":" + os.environ["PATH"]})

    def install(self, node):
        # Running nodes create and remove files below the site's directory, which a recursive chown would trip over.
        self.shell(self.directories.replace("chown -R", "chown"), node)
        node.audit_log, node.backup_dir = (self.localized(self.printed[name], node.dir) for name in ("audit-log-file", "backup-dir"))
        return node

    def start(self):
        for node in [node.start() for node in self.members]:
            self.ready(node)
        return self

    def ready(self, node):
        node.ready(self.context)
        if self.has_gateway:
            node.serves_http(self.context)
        return node

    def node(self, name, *lines):
        """A further node, which is neither started nor among the `members`."""
        return self.install(self.site.node(name, *self.lines, *lines))

    def join(self, name):
        self.members.append(self.ready(self.node(name, "join 127.0.0.1:%d" % self.members[0].tls).start()))
        return self.members[-1]

    def client(self, node=None, *login):
        """A connection as `admin`, or with this user and password."""
        return log_in((node or self.members[0]).tls, *(login or ("admin", self.password)), tls=self.context)

    def options(self, login="password", node=None):
        """The options with which `skein` logs in as `admin`, by "password" or "certificate"."""
        proof = {"password": ["--user", "admin", "--password-file", self.password_file],
                 "certificate": ["--cert", self.certificate[0], "--key", self.certificate[1]]}[login]
        return ["--host", "localhost", "--port", str((node or self.members[0]).tls), "--cacert", self.authority.file, *proof]

    def token(self, user="admin", **changes):
        """A JSON Web Token that the gateways accept, unless `changes` to its claims spoil it."""
        encode = lambda data: base64.urlsafe_b64encode(data).rstrip(b"=")
        claims = {"iss": self.printed["http-jwt-issuer"], "aud": self.printed["http-jwt-audience"], "sub": user,
                  "exp": int(time.time()) + 3600, **changes}
        text = b".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256", "typ": "JWT"}, claims))
        signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.site.path("jwt.key")], input=text)
        return (text + b"." + encode(signature)).decode()
