"""Markers and parameters that several suites use. pyproject.toml explains the markers."""

import pytest

from .nodes import references

slow, long, alone = pytest.mark.slow, pytest.mark.long, pytest.mark.alone


def two_forms(marks=(long, alone)):
    """Returns a fixture `is_long` that gives each test a short and a long form. `Site.size` tells them apart."""
    @pytest.fixture(params=[pytest.param(False, id="short"), pytest.param(True, id="long", marks=marks)])
    def is_long(request):
        return request.param
    return is_long


def variants(name, values, slow=()):
    """Runs a test once for each value of its parameter `name`. CI leaves out the values in `slow`."""
    return pytest.mark.parametrize(name, [pytest.param(value, marks=pytest.mark.slow if value in slow else ()) for value in values])


def with_references(*names, slow=()):
    """`variants` for the servers that `Site.redis` starts. They are installed now, before any test's time limit runs."""
    references()
    return variants("reference", names, slow)
