import pytest

from pulsemq._address import parse


@pytest.mark.parametrize(
    ("text", "addresses"),
    [
        ("mq://a:1,b:2", [("a", 1), ("b", 2)]),
        ("mqs://a", [("a", 9090)]),
        ("MQ://a/", [("a", 9090)]),
        ("a, a:9090", [("a", 9090)]),
        ("[::1]:7,::2,[::3]", [("::1", 7), ("::2", 9090), ("::3", 9090)]),
    ],
)
def test_parse(text: str, addresses: list[tuple[str, int]]) -> None:
    assert parse(text) == addresses


@pytest.mark.parametrize(
    "text", ["", "http://a", "a:0", "a:65536", "a:b", ":1", "a,,b", "user@a", "a/b", "1:2:x"]
)
def test_reject(text: str) -> None:
    with pytest.raises(ValueError, match="broker list"):
        parse(text)


def test_secret_is_not_repeated() -> None:
    with pytest.raises(ValueError, match="credentials") as refused:
        parse("mq://me:hush@a")
    assert "hush" not in str(refused.value)
