"""Records as plain tuples, which are cheaper to create and which the garbage collector skips."""

from typing import Final

from pulsemq.record import Header, Record

Row = tuple[str, int, int, int, bytes | None, bytes | None, tuple[Header, ...]]

OFFSET: Final = 2
KEY: Final = 4
VALUE: Final = 5


class LazyRecord:
    """A base class for jobs. It creates the Record only if the application asks for it."""

    _row: Row

    @property
    def record(self) -> Record:
        """The job's message, with its position, timestamp and headers."""
        row = self._row
        if not isinstance(row, Record):
            row = self._row = tuple.__new__(Record, row)
        return row

    @record.setter
    def record(self, record: Record) -> None:
        self._row = record
