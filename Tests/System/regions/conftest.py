import pytest

from ..harness.marks import two_forms
from .network import Namespaces, Relay
from .support import Limits

is_long = two_forms()


@pytest.fixture
def site(site, pytestconfig):
    site.network_type = Namespaces if not pytestconfig.option.relay and Namespaces.are_permitted() else Relay
    if site.network_type is Relay:
        print("measured: through a TCP relay instead of network namespaces, so no packet is really lost")
    return site


@pytest.fixture
def limits(is_long):
    yield (limits := Limits(is_long))
    assert not limits.misses
