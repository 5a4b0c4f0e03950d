"""Which brokers are suspected, in a cluster that reports its failure timeout."""

from time import monotonic

from pulsemq._connection import Connection
from pulsemq._protocol.ping import PingRequest

# The reported timeout is clamped to this range, in seconds.
_TIMEOUT_MIN, _TIMEOUT_MAX = 0.08, 1.0

# A broker is pinged after half a timeout of silence, and suspected after a whole one.
_TICKS_PER_TIMEOUT, _PING_TICKS = 4, 2

# A broker stays suspected for this many seconds after a request has failed there.
_SUSPECT_FOR = 3.0


class Silence:
    """Watches each broker as a whole, so that one PING serves all connections to it."""

    def __init__(self) -> None:
        self.timeout = 0.0  # 0 if the cluster does not report one
        self.polled_epochs: dict[int, int] = {}  # by suspect, the metadata version of its topics
        self._ticks: dict[int, int] = {}  # by broker, the silence while something was waiting
        self._demoted: set[int] = set()  # the brokers that lost a partition during that silence
        self._failed_until: dict[int, float] = {}

    @property
    def tick(self) -> float:
        return (self.timeout or _TIMEOUT_MAX) / _TICKS_PER_TIMEOUT

    def learn(self, timeout_ms: int) -> None:
        self.timeout = min(max(timeout_ms / 1000, _TIMEOUT_MIN), _TIMEOUT_MAX) if timeout_ms else 0

    def demote(self, node: int) -> None:
        """Record that a broker has lost a partition to another one."""
        if self.timeout:
            self._demoted.add(node)

    def suspect(self, node: int) -> None:
        """Record that a leader is unreachable, or has stepped down without naming a successor."""
        if self.timeout and node:
            self._failed_until[node] = monotonic() + _SUSPECT_FOR
            self.polled_epochs.pop(node, None)

    def dismiss(self, node: int) -> None:
        """Forget the failures of a broker that no longer leads anything."""
        self._failed_until.pop(node, None)

    def count(self, connections: list[Connection]) -> None:
        """Count one tick. Ping each silent broker on its quietest waiting connection."""
        heard = {live.hello.node_id for live in connections if live.heard}
        waiting = {}
        for live in sorted(connections, key=lambda live: live.silent_ticks):
            live.heard = False
            if self.timeout and not live.idle and live.hello.node_id not in heard:
                waiting[live.hello.node_id] = live
        self._ticks = {node: self._ticks.get(node, 0) + 1 for node in waiting}
        self._demoted.intersection_update(waiting)
        for node, live in waiting.items():
            if self._ticks[node] == _PING_TICKS:
                live.tell(PingRequest(0))

    def suspects(self, connections: list[Connection]) -> set[int]:
        failed = {node for node, until in self._failed_until.items() if monotonic() < until}
        return failed | {node for node in self._ticks if self.is_silent(node, connections)}

    def is_deposed(self, node: int, connections: list[Connection]) -> bool:
        """Return whether a broker has lost a partition while silent, and is still silent."""
        return node in self._demoted and self.is_silent(node, connections)

    def is_silent(self, node: int, connections: list[Connection]) -> bool:
        """Return whether a broker has been silent for the failure timeout, and still is."""
        return self._ticks.get(node, 0) >= _TICKS_PER_TIMEOUT and not any(
            live.heard and live.hello.node_id == node for live in connections
        )
