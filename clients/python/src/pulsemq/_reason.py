"""Describes the exceptions that an application raises."""

import os
import traceback
from collections.abc import Callable
from types import TracebackType

_REASON_BYTES_MAX = 1024


def text_of(error: BaseException, convert: Callable[[object], str] = str) -> str:
    """Return an exception's text, or its class name if the text is empty or the class is broken."""
    try:
        return convert(error) or type(error).__name__
    except Exception:
        return type(error).__name__


def cut(text: str, size: int = _REASON_BYTES_MAX) -> str:
    """Shorten a text to a size in UTF-8, without splitting a character."""
    return text.encode(errors="replace")[:size].decode(errors="ignore")


def reason_for(error: BaseException, calls: TracebackType | None = None) -> str:
    """Return a failed job's error, and as many of the application's innermost calls as fit."""
    text, trace = text_of(error, repr), ""
    header = cut(text, _REASON_BYTES_MAX // 2) + "\nStack trace:"
    for frame, number in reversed(list(traceback.walk_tb(calls or error.__traceback__))):
        if not str(frame.f_globals.get("__name__")).startswith("pulsemq."):
            code = frame.f_code
            line = cut(f"\n{code.co_name} ({os.path.basename(code.co_filename)}:{number})")
            if len((header + trace + line).encode()) > _REASON_BYTES_MAX:
                break
            trace += line
    return header + trace if trace else text
