"""What the tests share: the contents of files, and a background load."""

import hashlib
import os
import threading
import time

from ..harness import same
from ..harness.resp import is_error

NOAUTH = b"-NOAUTH Authentication required."


def files(directory):
    """The contents of all files below a directory, by path. Stop the nodes first, because they rename and delete files."""
    found = {}
    for folder, _, names in os.walk(directory):
        for name in names:
            with open(os.path.join(folder, name), "rb") as file:
                found[file.name] = file.read()
    return found


def digests(directory):
    return {path: hashlib.sha256(data).digest() for path, data in files(directory).items() if not path.lower().endswith("lock")}


class Load:
    """While the context is open, writes and reads through each of the `connect` functions, over one connection that
    stays and over new ones. Any error or wrong value fails the test."""

    def __init__(self, *connects):
        self.errors, self.count, self.is_done = [], 0, False
        self.threads = [threading.Thread(target=self.work, args=each) for each in enumerate(connects)]

    def work(self, number, connect):
        try:
            lasting, turn = connect(), 0
            while not self.is_done:
                turn += 1
                key = "load:%d:%d" % (number, turn % 50)
                lasting.ok("SET", key, turn)
                same((lasting if turn % 10 else connect())("GET", key), b"$%d" % turn)
                self.count += 2
                time.sleep(0.002)
        except Exception as error:
            self.errors.append(error)

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_done = True
        for thread in self.threads:
            thread.join()
        same(self.errors, [], "errors of the load")
        assert self.count > 0


def fields(reply):
    """A flat array of names and values as a dictionary."""
    assert not is_error(reply), reply
    return {name[1:].decode(): value for name, value in zip(reply[1][::2], reply[1][1::2])}
