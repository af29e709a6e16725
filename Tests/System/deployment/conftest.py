import os
import subprocess

import pytest

from .test_debian import AS_ROOT


@pytest.fixture
def work(site):
    """A directory that may get files of root."""
    os.mkdir(work := site.path("work"))
    site.cleanup.callback(subprocess.run, [*AS_ROOT, "rm", "-rf", "--one-file-system", work])
    return work
