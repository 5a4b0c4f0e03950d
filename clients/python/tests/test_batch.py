"""Record batches, codecs and keys, held to the golden vectors."""

import json
import sys
from hashlib import sha256
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from test_vectors import VECTORS

from pulsemq import _batch, _codec
from pulsemq._partitioner import murmur2, partition_for
from pulsemq._wire import Malformed
from pulsemq.record import Header, Record


def batches(name: str) -> list[Any]:
    found = json.loads((VECTORS / name).read_text())["batches"]
    return [pytest.param(vector, id=vector["name"]) for vector in found]


def build(records: list[Any], codec: str, producer: tuple[int, int, int] = (-1, -1, -1)) -> bytes:
    builder = _batch.Builder()
    for timestamp, key, value, headers in records:
        builder.add(timestamp, key, value, headers, 1 << 30)
    return builder.build(codec, producer)


def unhex(text: str | None) -> bytes | None:
    return None if text is None else bytes.fromhex(text)


def golden(vector: dict[str, Any]) -> list[Record]:
    return [
        Record(
            "t",
            0,
            int(r["offset"]),
            int(r["timestamp"]),
            unhex(r["key"]),
            unhex(r["value"]),
            tuple(
                (bytes.fromhex(h["key"]).decode(), unhex(h["value"])) for h in r["headers"] or []
            ),
        )
        for r in vector["records"] or []
    ]


@pytest.mark.parametrize("vector", batches("batches.json") + batches("batches_foreign.json"))
def test_read(vector: dict[str, Any]) -> None:
    (batch,) = _batch.split(bytes.fromhex(vector["batch"]))
    records = list(batch.records("t", 0))
    if vector["records"] is not None:
        assert records == golden(vector)
    raw = _codec.decompress(_codec.NUMBERS[vector["fields"]["codec"]], batch._records)
    assert f"{_batch.crc32c(raw):08x}" == vector["records_crc"]


@pytest.mark.parametrize("vector", batches("batches.json"))
def test_build(vector: dict[str, Any]) -> None:
    fields = vector["fields"]
    if fields["codec"] != "none" or vector["name"] in ("stored", "append time"):
        pytest.skip("only a broker, or this very compressor, makes these bytes")
    records = [(r.timestamp, r.key, r.value, r.headers) for r in golden(vector)]
    producer = (int(fields["producer_id"]), fields["producer_epoch"], fields["base_sequence"])
    assert build(records, "none", producer).hex() == vector["batch"]


@pytest.mark.parametrize("codec", ["none", "gzip", "snappy", "lz4", "zstd"])
def test_codecs(codec: str) -> None:
    records = [(1_700_000_000_000 + i, b"k", b"v" * 100, ()) for i in range(1000)]
    built = build(records, codec)
    assert (len(built) < 20_000) == (codec != "none")
    (batch,) = _batch.split(built)
    assert [(r.timestamp, r.key, r.value, r.headers) for r in batch.records("t", 0)] == records


def test_corruption_is_detected() -> None:
    built = bytearray(build([(0, b"key", b"value", ())], "none"))
    for at in range(17, len(built)):  # what is before is not in the checksum
        built[at] ^= 1
        with pytest.raises(Malformed):
            list(_batch.split(built))
        built[at] ^= 1
    for size in range(len(built)):
        if size > 0:
            with pytest.raises(Malformed):
                list(_batch.split(built[:size]))


def test_keys() -> None:
    for vector in json.loads((VECTORS / "keys.json").read_text())["keys"]:
        key = bytes.fromhex(vector["key"])
        assert murmur2(key) == vector["hash"]
        assert partition_for(key, vector["partitions"]) == vector["partition"]


def test_frames_of_the_reference_libraries() -> None:
    files = list((Path(__file__).parents[2] / "conformance/frames").glob("*.*.*"))
    assert files
    for file in files:
        _, digest, codec = file.name.split(".")
        content = _codec.decompress(_codec.NUMBERS[codec], file.read_bytes())
        assert sha256(content).hexdigest().startswith(digest), file.name


def test_zstd_needs_no_extra(
    monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> None:
    monkeypatch.setitem(sys.modules, "zstandard", None)
    _codec._zstd.cache_clear()
    request.addfinalizer(_codec._zstd.cache_clear)
    test_codecs("zstd")
    test_frames_of_the_reference_libraries()
    frame = _codec.compress("zstd", bytes(1000))
    large_window = bytes.fromhex("28b52ffd0090010000")  # an empty frame that declares 256 MiB
    for invalid in frame[:-1], frame + b"junk", large_window:
        with pytest.raises(Malformed):
            _codec.decompress(_codec.NUMBERS["zstd"], invalid)


def test_numbers_of_every_width() -> None:
    builder, edges = _batch.Builder(), [0, 63, 64, 8191, 8192, 1 << 20]
    records = [(2**21 + sign * n, bytes(n), bytes(n)) for n in edges for sign in (1, -1)]
    records += [(0, b"", b"")] * 8200
    for record in records:
        builder.add(*record, (), 1 << 30)
    read = [(r.offset, (r.timestamp, r.key, r.value)) for r in builder.records()]
    assert read == list(enumerate(records))


@pytest.mark.parametrize("delta", [0, -64, 64, 8191])
@pytest.mark.parametrize("sizes", [(*range(130), _batch.PLAIN_MAX - 1), (0,) * 400, (57,) * 400])
def test_plain_records_are_encoded_like_others(delta: int, sizes: tuple[int, ...]) -> None:
    values = [bytes([i % 256]) * size for i, size in enumerate(sizes)]
    for before in 1, 62, 63, 64:
        records = [(9000, b"k", b"v", ())] + [(9000 + delta, b"k", b"v", ())] * before
        builder = _batch.Builder()
        for record in records:
            builder.add(*record, 1 << 30)
        builder.plain += values
        builder.count += len(values)
        plain = [(9000 + delta, None, value, ()) for value in values]
        assert builder.build("none") == build([*records, *plain], "none")


@pytest.mark.parametrize("key", [None, b"", b"key"])
@pytest.mark.parametrize("sizes", [(0,), (1, 5), (70,), (64, 80, 71)])
def test_reading_by_column_matches_reading_by_record(
    key: bytes | None, sizes: tuple[int, ...]
) -> None:
    records = [(i // 9, key, bytes([i]) * sizes[i % len(sizes)], ()) for i in range(130)]
    (batch,) = _batch.split(build(records, "none"))
    with patch.object(_batch.Batch, "_to_rows", wraps=batch._to_rows) as by_column:
        assert [record[3:] for record in batch.records("t", 0)] == records
    assert by_column.call_count == 2

    def read() -> list[Record] | str:
        try:
            return batch.records("t", 0)
        except Malformed as e:
            return str(e)

    batch._records = area = memoryview(bytearray(batch._records))
    span = 2 * len(area) // len(records)
    for at in range(-span, span):  # the last two records and the first two
        for bit in 1, 2, 0x80:
            area[at] ^= bit
            with patch.object(_batch, "_RUN_MIN", 1000):
                expected = read()
            assert read() == expected
            area[at] ^= bit


@pytest.mark.parametrize("codec", ["none", "gzip", "zstd"])
def test_records_share_only_immutable_headers(codec: str) -> None:
    headers = [(("a", value),) for value in (b"1", b"1", b"2", None, b"2")]
    encoded = build([(0, b"k", b"v" * 500, each) for each in headers], codec)
    (batch,) = _batch.split(bytearray(encoded))
    records = batch.records("t", 0)
    assert [record.headers for record in records] == headers
    assert {type(record.headers[0][1]) for record in records} == {bytes, type(None)}


def test_headers_of_every_width() -> None:
    edges = [0, 1, 63, 64, 8192]
    values = [None, *map(bytes, edges)]
    headers: list[tuple[Header, ...]] = [(("n" * n, value),) for n in edges for value in values]
    headers += [(("größe", b"1"),) * count for count in (63, 64)]
    for each in headers:  # the last record's headers end the batch
        (batch,) = _batch.split(build([(0, b"k", b"v", each)], "none"))
        assert batch.records("t", 0)[0].headers == each


@pytest.mark.parametrize("size", [1, 63, 64])
def test_truncated_headers_are_malformed(size: int) -> None:
    (batch,) = _batch.split(build([(0, b"k", b"v", [("n" * size, bytes(size))] * 2)], "none"))
    whole = batch._records
    for end in range(len(whole)):
        batch._records = whole[:end]
        with pytest.raises(Malformed):
            batch.records("t", 0)
