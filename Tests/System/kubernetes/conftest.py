import os

import pytest

from ..harness.marks import long, two_forms
from .launch import ENTERED
from .support import Environment, Namespace

is_long = two_forms(marks=long)


@pytest.fixture(scope="session")
def environment():
    if os.geteuid() != 0:
        pytest.skip("only root can run containers")
    return Environment(os.environ[ENTERED])


@pytest.fixture
def site(site, environment):
    return Namespace(site, environment)
