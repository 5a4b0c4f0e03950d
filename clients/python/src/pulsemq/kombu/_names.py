"""The topics that store Kombu's queues and exchanges."""

import hashlib
import re

_PLAIN = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]{0,98}[A-Za-z0-9])?")
# Such names could be mistaken for a virtual host's queue, a dead-letter topic, one of the
# transport's own topics or a hashed name.
_RESERVED = re.compile(r"--|\.dead$|^kombu\.|-[0-9a-f]{24}$")


def _escape(name: str) -> str:
    """Return a name unchanged if that is safe, and otherwise a readable part of it and its hash."""
    if _PLAIN.fullmatch(name) and not _RESERVED.search(name):
        return name
    readable = "_".join(re.findall(r"[A-Za-z0-9]+", name))[:60] or "x"
    return f"{readable}-{hashlib.sha256(name.encode()).hexdigest()[:24]}"


class Names:
    """Maps the names in one virtual host to topic names. No two names share a topic."""

    def __init__(self, virtual_host: str) -> None:
        self._prefix = "" if virtual_host == "/" else f"{_escape(virtual_host)}--"
        self.registry = f"{self._prefix}kombu.bindings"

    def queue(self, name: str) -> str:
        """Return the name of a work queue's topic and of its queue group."""
        return self._prefix + _escape(name)

    def exchange(self, name: str) -> str:
        """Return the topic that an exchange's private queues read."""
        return self._prefix + (f"kombu.exchange.{_escape(name)}" if name else "kombu.replies")
