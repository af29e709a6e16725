"""What the tests share: clusters with gateways, an HTTP client, and a browser."""

import base64
import http.client
import json
import os
import shutil
import tempfile
import time
import urllib.parse

from selenium import webdriver
from selenium.common import ElementClickInterceptedException, StaleElementReferenceException
from selenium.webdriver.common.by import By

from ..harness import SERVER, nodes, run, same, wait

GONE = (OSError, http.client.HTTPException)


class Gateway:
    """`login` is "user:password"."""

    def __init__(self, port, login=None):
        self.port, self.url = port, "http://127.0.0.1:%d/" % port
        self.headers = {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()} if login else {}

    def open(self, method, path, body=None, headers=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)
        connection.request(method, path, body if isinstance(body, (bytes, type(None))) else json.dumps(body), {**self.headers, **(headers or {})})
        return connection.getresponse()

    def __call__(self, line, body=None, status=None, headers=None):
        """Takes "METHOD path", or a path below /api/admin/. Returns the JSON, after checking the status."""
        method, path = line.split(" ") if " " in line else ("GET", line)
        with self.open(method, path if path.startswith("/") else "/api/admin/" + path, body, headers) as response:
            text = response.read()
        assert response.status == status or not status and response.status < 300, "%s: %d %r" % (line, response.status, text)
        return json.loads(text)

    def change(self, line, body=None):
        """Begins a change, and returns its result."""
        path = "operations/" + self(line, body, 202)["id"]
        wait(lambda: self(path)["state"] != "running", line + " has ended", seconds=60)
        same(self(path)["state"], "done", self(path)["message"])
        return self(path)["message"]


def gateway_cluster(site, count, *directives, has_zones=False, regions=""):
    """A cluster whose `gateways` serve. Takes each directive as a line of a configuration file, and a letter for each node's region."""
    http_port, binary = nodes.free_base_port(count), None
    if has_zones or regions:
        label, letters = ("--region ", regions) if regions else ("--zone eu-west-1", "abcabcabc")
        # scripts/cluster gives all nodes the same directives.
        binary = site.path("server")
        with open(binary, "w") as file:
            file.write('#!/bin/sh\nexec %s "$@" %s$(echo "${1##*node}" | cut -c1 | tr 1-9 %s)\n' % (SERVER, label, letters))
        os.chmod(binary, 0o755)
    cluster = site.skein(count, "http-port %d" % http_port, *directives, binary=binary)
    cluster.gateways = [Gateway(http_port + number) for number in range(count)]
    for gateway in cluster.gateways:
        wait(lambda: gateway("/livez"), "the gateway serves")
    return cluster


def spare_node(site, cluster, name):
    """Starts a node that waits to be added, and returns its address."""
    port = nodes.free_port()
    nodes.spawn_node(site.cleanup, cluster.dir, name, port, "--join", "yes")
    nodes.wait_until_answering(port)
    return "127.0.0.1:%d" % port


def open_browser(site, url, authority=None, certificate=None):
    """It trusts the CA in the file `authority`, and presents `certificate` (its file and its key's) when asked for one."""
    home = tempfile.mkdtemp(prefix="chromium-", dir=site.dir)
    if authority:
        os.makedirs(home + "/.pki/nssdb")
        store = "-d", "sql:%s/.pki/nssdb" % home
        run("certutil", *store, "-N", "--empty-password")
        run("certutil", *store, "-A", "-n", "ca", "-t", "C,,", "-i", authority)
        if certificate:
            run("openssl", "pkcs12", "-export", "-in", certificate[0], "-inkey", certificate[1], "-passout", "pass:", "-out", home + "/client.p12")
            run("pk12util", *store, "-i", home + "/client.p12", "-W", "")
    browser = Browser(home)
    site.cleanup.callback(browser.driver.quit)
    browser.driver.get(url)
    return browser


def kill(cluster, node):
    """Unlike `Skein.kill`, it returns at once."""
    cluster.send_signal(node, 9)
    return time.monotonic()


class Browser:
    def __init__(self, home):
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        # Its sandbox does not work for root.
        for option in "--headless", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars", "--user-data-dir=%s/profile" % home, \
                *["--no-sandbox"] * (os.geteuid() == 0):
            options.add_argument(option)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        # Otherwise it asks which certificate to present.
        options.add_experimental_option("prefs", {"profile.content_settings.exceptions.auto_select_certificate": {"*,*": {"setting": {"filters": [{}]}}}})
        self.driver = webdriver.Chrome(options, webdriver.ChromeService(shutil.which("chromedriver"), env={**os.environ, "HOME": home}))
        self.resize(1360, 860)

    def resize(self, width, height):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", dict(width=width, height=height, deviceScaleFactor=1, mobile=width < 600))

    def set_theme(self, theme):
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": theme}]})

    def script(self, source, *arguments):
        return self.driver.execute_script(source, *arguments)

    def go(self, page):
        self.script("location.hash = arguments[0]", page)
        self.see(page.split("/")[0].capitalize(), "h1")

    def texts(self, selector):
        return self.script("return [...document.querySelectorAll(arguments[0])].map(element => element.textContent)", selector)

    def see(self, text, selector="body", seconds=20):
        try:
            wait(lambda: any(text in each for each in self.texts(selector)), "%s shows %r" % (selector, text), seconds)
        except AssertionError as error:
            raise AssertionError("%s: %.2000r\n%s" % (error, self.texts("body"), self.errors())) from None

    def lists(self, texts, selector):
        """Waits until these are the texts of all such elements."""
        try:
            wait(lambda: self.texts(selector) == texts, selector + " has the right texts")
        except AssertionError:
            same(self.texts(selector), texts, "%s in %.1000r %s" % (selector, self.texts("main"), self.errors()))

    def gone(self, selector):
        wait(lambda: not self.texts(selector), selector + " is gone")

    def click(self, text, selector="button"):
        """Clicks the first such element that shows the text, with the mouse."""
        def attempt():
            element = self.script("""return [...document.querySelectorAll(arguments[0])].find(
                element => !element.disabled && element.textContent.includes(arguments[1]))""", selector, text)
            try:
                return element and not element.click()
            except (StaleElementReferenceException, ElementClickInterceptedException):
                return False
        self.see(text, selector)
        wait(attempt, "%s %r can be clicked" % (selector, text))

    def type(self, selector, text):
        element = wait(lambda: self.driver.find_elements(By.CSS_SELECTOR, selector), selector + " is there")[-1]
        if element.tag_name != "select":
            element.clear()
        element.send_keys(text)

    def submit(self, *values, closes=True):
        """Fills the dialog's first fields, and confirms it."""
        self.see("Cancel", "dialog")
        for number, value in enumerate(values, 1):
            self.type("dialog label:nth-of-type(%d) > [name]" % number, value)
        self.click("", "dialog [type=submit]")
        if closes:
            self.gone("dialog")

    def log_in(self, user, password):
        self.type("[name=name]", user)
        self.type("[name=password]", password + "\n")

    def log_in_again(self, user, password):
        self.script("sessionStorage.clear()")
        self.driver.refresh()
        self.log_in(user, password)
        self.see(user, "header button")

    def open_key(self, key):
        """Takes bytes, and reads the key again if it is open."""
        self.go("data/0")
        self.see("No key selected")
        self.go("data/0/" + urllib.parse.quote(key.decode("latin-1"), safe=""))
        self.see("Delete key", ".details button")

    def errors(self):
        """What the browser has logged since the last call."""
        return [entry["message"] for entry in self.driver.get_log("browser") if entry["level"] in ("SEVERE", "WARNING")]
