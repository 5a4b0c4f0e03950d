"""Matching routing keys against bindings, by AMQP's rules."""

EXCHANGE_TYPES = ("direct", "fanout", "topic")


def matches(exchange_type: str, binding: str, routing_key: str) -> bool:
    if exchange_type != "topic":
        return exchange_type == "fanout" or binding == routing_key
    words = _words(routing_key)
    matched = {0}  # the numbers of words that the binding can have matched so far
    for part in _words(binding):
        if part == "#":
            matched = set(range(min(matched), len(words) + 1))
        else:
            matched = {n + 1 for n in matched if n < len(words) and part in ("*", words[n])}
        if not matched:
            return False
    return len(words) in matched


def _words(key: str) -> list[str]:
    return key.split(".") if key else []
