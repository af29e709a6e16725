import pytest

from ..harness.marks import two_forms
from .support import ArchiveSite

is_long = two_forms()


@pytest.fixture
def site(site, pytestconfig):
    return ArchiveSite(site, pytestconfig.option.storage)
