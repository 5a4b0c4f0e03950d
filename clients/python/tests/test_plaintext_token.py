"""A token is sent unencrypted only to loopback. These tests open no real connection."""

import ssl
from typing import Any
from unittest.mock import AsyncMock

import kombu
import pytest
from simulation import Nodes, simulate

import pulsemq
import pulsemq.kombu
from pulsemq._dialer import Dialer, Settings, require_safe_for_token
from pulsemq._protocol.metadata import MetadataBroker, MetadataRequest
from pulsemq.kombu._settings import Settings as KombuSettings

REFUSAL = r"unencrypted to broker\.invalid:\d+; connect with mqs://, or set allow_plaintext_token"


@pytest.mark.parametrize("host", ["localhost", "LocalHost", "127.0.0.1", "127.8.9.10", "::1"])
def test_loopback_is_allowed(host: str) -> None:
    require_safe_for_token(Settings(token="t"), (host, 1))


@pytest.mark.parametrize("host", ["192.0.2.1", "2001:db8::1", "localhost.invalid", "127.invalid"])
def test_other_hosts_need_tls_or_the_option(host: str) -> None:
    with pytest.raises(ValueError, match="unencrypted"):
        require_safe_for_token(Settings(token="t"), (host, 1))
    require_safe_for_token(Settings(token="t", allow_plaintext_token=True), (host, 1))
    require_safe_for_token(Settings(token="t", tls=ssl.create_default_context()), (host, 1))
    require_safe_for_token(Settings(credentials=("user", "password")), (host, 1))


async def test_connect_fails_before_it_dials(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Dialer, "_open", opened := AsyncMock())
    with pytest.raises(pulsemq.Error, match=REFUSAL) as raised:
        await pulsemq.connect("mq://localhost:1,broker.invalid", token="t")
    assert not raised.value.temporary
    opened.assert_not_called()


def test_an_advertised_address_is_checked() -> None:
    async def test(client: pulsemq.Client, nodes: Nodes) -> None:
        def metadata(node: int, request: MetadataRequest) -> object:
            response: Any = nodes._metadata(node, request)
            response.brokers[1] = MetadataBroker(2, "broker.invalid", 2)
            return response

        client._cluster.settings.token, nodes.leaders = "t", [2]
        nodes.handlers[MetadataRequest] = metadata
        with pytest.raises(ValueError, match=REFUSAL):
            await client.producer().send("t", "v")
        assert 2 not in [live.hello.node_id for live in nodes.connections]

    simulate(test)


@pytest.mark.parametrize("allowed", [False, True])
def test_kombu_has_the_option(allowed: bool) -> None:
    options = {"token_file": "token", "allow_plaintext_token": allowed}
    connection = kombu.Connection("mq://localhost:1", transport_options=options)
    assert KombuSettings.of(connection).for_dialer().allow_plaintext_token == allowed
