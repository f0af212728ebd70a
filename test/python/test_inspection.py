"""What mocks, editors and `inspect` see of the blocking client."""

import inspect
from unittest import mock

import pytest

import mufakat

METHODS = [
    (kind, method)
    for kind in mufakat.aio.__all__
    for method, _ in inspect.getmembers(getattr(mufakat.aio, kind), inspect.isfunction)
    if not method.startswith("_")
]


def parameters(function):
    return [(each.name, each.kind, each.default) for each in inspect.signature(function).parameters.values()]


@pytest.mark.parametrize(("kind", "method"), METHODS)
def test_a_blocking_method_is_a_plain_function_like_its_twin(kind, method):
    own, twin = (getattr(getattr(module, kind), method) for module in (mufakat, mufakat.aio))
    assert (parameters(own), own.__doc__) == (parameters(twin), twin.__doc__)
    assert inspect.getfullargspec(own).args == inspect.getfullargspec(inspect.unwrap(twin)).args
    assert inspect.getsource(own).lstrip().startswith((f"def {method}(", f"def {method}["))
    assert not isinstance(getattr(mock.Mock(spec=getattr(mufakat, kind)), method), mock.AsyncMock)
