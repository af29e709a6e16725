import pytest

from ..harness.marks import two_forms
from .support import EtcdSite

is_long = two_forms()


@pytest.fixture
def site(site, pytestconfig):
    return EtcdSite(site, pytestconfig.option.self_test, pytestconfig.option.seed or 20260101)
