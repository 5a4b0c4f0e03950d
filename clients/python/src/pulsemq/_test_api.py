"""The test broker's controls, which use a node's HTTP API."""

import base64
import contextlib
import http.client
import json
import time
from datetime import datetime
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

from pulsemq.record import Record

_POLL_SECONDS = 0.02
_REQUEST_SECONDS = 60


class NotAvailable(RuntimeError):
    """The topic or group doesn't exist, or the broker can't serve it yet."""


class AdminApi:
    def __init__(self, address: str) -> None:
        self._address = address

    def wait_for_voters(self, timeout: float) -> None:
        """Wait until a new cluster has more voters than its first node."""
        deadline = time.monotonic() + timeout
        while True:
            try:
                self._send("/can-stop")
                return
            except NotAvailable:
                if time.monotonic() > deadline:
                    raise
            time.sleep(_POLL_SECONDS)

    def create_topic(self, name: str) -> None:
        self._send("/api/v1/topics", {"name": name})

    def retry_now(self, group: str) -> int:
        response = self._send(_path("groups", group) + "/retry", {"all": True, "execute": True})
        return int(json.loads(response)["jobs"])

    def wait_until_idle(self, group: str, timeout: float) -> None:
        """Wait for two equal idle readings.

        Partitions are read one at a time, so one reading can miss a job that another has just sent.
        """
        deadline, previous = time.monotonic() + timeout, None
        while True:
            try:
                state = self._get(_path("groups", group))
                busy = self._why_busy(state)
            except NotAvailable as e:
                busy = str(e)
            if not busy and state["partitions"] == previous:
                return
            if time.monotonic() > deadline and (busy or previous):
                reason = busy or "jobs keep arriving"
                raise TimeoutError(f"group {group!r} is not idle after {timeout} s: {reason}")
            previous = None if busy else state["partitions"]
            time.sleep(_POLL_SECONDS)

    def _why_busy(self, group: dict[str, Any]) -> str | None:
        queue, workers = group.get("queue"), len(group["members"])
        if "missing" in group or (queue and "unfinished" not in queue):
            return "some partitions are unavailable"
        if queue and queue["unfinished"] > queue["delayed"]:
            jobs = f"{queue['ready']} ready, {queue['leased']} running"
            return f"{jobs}, {queue['dying']} being dead-lettered, {workers} workers"
        if not queue and group["lag"]:
            return f"lag {group['lag']}, {workers} consumers"
        # The counts omit the partitions that a new group has not reached yet.
        started = {(p["topic"], p["partition"]) for p in group["partitions"]}
        for topic in {topic for topic, _ in started}:
            for p in self._get(_path("topics", topic))["partitions"]:
                if (p["end"] or "error" in p) and (topic, p["partition"]) not in started:
                    return f"it has not started on every partition of {topic!r}"
        return None if started else "it has not started on any topic"

    def messages(self, topic: str) -> list[Record]:
        path = _path("topics", topic) + "/messages?from=start&limit=1000"
        pages = [self._get(path)]
        while cursor := pages[-1].get("next"):
            pages.append(self._get(f"{path}&after={cursor}"))
        return [self._record(topic, item) for page in pages for item in page["items"]]

    def _record(self, topic: str, item: dict[str, Any]) -> Record:
        partition, offset, value = item["partition"], item["offset"], _bytes(item, "value")
        if item.get("cut"):
            value = self._send(f"{_path('topics', topic)}/messages/{partition}/{offset}")
        timestamp = round(datetime.fromisoformat(item["time"]).timestamp() * 1000)
        headers = tuple((h["key"], _bytes(h, "value")) for h in item.get("headers", ()))
        return Record(topic, partition, offset, timestamp, _bytes(item, "key"), value, headers)

    def _get(self, path: str) -> Any:
        return json.loads(self._send(path))

    def _send(self, path: str, body: object = None) -> bytes:
        method, content = ("POST", json.dumps(body)) if body else ("GET", None)
        connection = http.client.HTTPConnection(self._address, timeout=_REQUEST_SECONDS)
        with contextlib.closing(connection):
            connection.request(method, path, content, {"Content-Type": "application/json"})
            response = connection.getresponse()
            data = response.read()
        if response.status < HTTPStatus.BAD_REQUEST:
            return data
        problem = data.decode(errors="replace")
        with contextlib.suppress(ValueError, KeyError):
            problem = json.loads(problem)["detail"]
        if response.status in (HTTPStatus.NOT_FOUND, HTTPStatus.SERVICE_UNAVAILABLE):
            raise NotAvailable(problem)
        raise RuntimeError(problem)


def _path(collection: str, name: str) -> str:
    return f"/api/v1/{collection}/{quote(name, safe='')}"


def _bytes(item: dict[str, str], field: str) -> bytes | None:
    if encoded := item.get(f"{field}_base64"):
        return base64.b64decode(encoded)
    return item[field].encode() if field in item else None
