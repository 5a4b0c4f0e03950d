"""The list of brokers that a program names."""

import ipaddress

PORT_DEFAULT = 9090
_NEVER = frozenset(" \t\r\n/@?#[]")

Address = tuple[str, int]


def parse(text: str) -> list[Address]:
    """Read mq://host:port,host:port, or the list without the scheme."""
    if "@" in text:  # the text is not repeated: it may hold a secret
        raise ValueError("a broker list cannot contain a user name; use the credentials option")
    rest = text
    if "://" in text:
        scheme, _, rest = text.removesuffix("/").partition("://")
        if scheme.lower() not in ("mq", "mqs"):
            raise ValueError(f"broker list {text!r} must start with mq://, mqs:// or no scheme")
    addresses: list[Address] = []
    for part in rest.split(","):
        try:
            address = _one(part.strip())
        except ValueError as e:
            raise ValueError(f"broker list {text!r}: {e}") from e
        if address not in addresses:
            addresses.append(address)
    return addresses


def _one(text: str) -> Address:
    bare = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    try:
        return str(ipaddress.ip_address(bare)), PORT_DEFAULT
    except ValueError:
        pass
    host, colon, port = text.rpartition(":")
    if not colon:
        host, port = text, str(PORT_DEFAULT)
    if host.startswith("[") and host.endswith("]"):
        host = str(ipaddress.IPv6Address(host[1:-1]))
    elif not host or ":" in host or _NEVER & set(host):
        raise ValueError(f"invalid address {text!r}; use host:port, or [::1]:9090 for IPv6")
    if not (port.isascii() and port.isdigit() and 0 < int(port) < 1 << 16):
        raise ValueError(f"address {text!r}: port {port!r} must be a number from 1 to 65535")
    return host, int(port)
