"""Reads the arguments of `connect`, and the variables that stand in for them."""

import os
import re
import socket
import ssl
from collections.abc import Iterable
from pathlib import Path
from urllib.parse import urlsplit

from . import _limits as limits
from ._errors import bad_request, warn_once
from ._serializer import PLAIN, CustomSerializer, Dumps, Loads
from ._values import Duration, flag, seconds

DEFAULT_URL = "http://127.0.0.1:8001"
_REMOTE_PLAIN_URL = re.compile(r"(?i)http://(?!(localhost\.?|127(\.\d{1,3}){1,3}|\[::1])([:/]|$))")


class Settings:
    def __init__(
        self,
        urls: str | Iterable[str] | None,
        token: str | None,
        ca: str | bytes | os.PathLike[str] | None,
        name: str | None,
        timeout: Duration,
        discover: bool,
        dumps: Dumps | None,
        loads: Loads | None,
    ) -> None:
        if not all(function is None or callable(function) for function in (dumps, loads)):
            raise bad_request("dumps and loads must be functions, such as json.dumps and json.loads.")
        self.serializer = CustomSerializer(dumps, loads) if dumps or loads else PLAIN
        self.ca = _read_ca(ca)
        given = urls if urls is not None else os.environ.get("MUFAKAT_URL") or DEFAULT_URL
        listed = ",".join(map(str, given)) if isinstance(given, Iterable) and not isinstance(given, str) else str(given)
        addresses = re.findall(r"[^\s,]+", listed) or [""]
        self.token = _read_token(token)
        self.urls = list(dict.fromkeys(parse_url(address, self._needs_tls(address)) for address in addresses))
        if ca is not None and any(url.startswith("http:") for url in self.urls):
            raise bad_request("ca needs https:// addresses.")
        self.is_secure = any(url.startswith("https:") for url in self.urls)
        self.timeout = seconds("timeout", timeout, 1, limits.MAX_RETRY_MS)
        self.discover = flag("discover", discover)
        most = limits.MAX_CLIENT_NAME_BYTES
        if name is not None and not (isinstance(name, str) and name.isprintable() and 0 < len(name.encode()) <= most):
            raise bad_request(f"name must be text of 1 to {most} bytes, without control characters.")
        self._name = name
        if self.ca is not None:
            self.new_tls_context()

    def _needs_tls(self, address: str) -> bool:
        """Applies to an address without a scheme. A token leaves the machine without TLS only if a URL says http://."""
        return self.ca is not None or (self.token is not None and bool(_REMOTE_PLAIN_URL.match(f"http://{address}")))

    def may_discover(self, url: str) -> bool:
        """A plain address on this machine, such as the end of an SSH tunnel, says nothing about the other nodes."""
        return self.token is None or not _REMOTE_PLAIN_URL.match(url) or any(map(_REMOTE_PLAIN_URL.match, self.urls))

    def process_name(self) -> str:
        default = re.sub("[^ -~]", "?", f"{socket.gethostname()}:{os.getpid()}")
        return self._name or default[-limits.MAX_CLIENT_NAME_BYTES :]

    def new_tls_context(self) -> ssl.SSLContext | None:
        try:
            return ssl.create_default_context(cadata=self.ca) if self.is_secure else None
        except ssl.SSLError as error:
            raise bad_request(f"The CA's certificate cannot be read: {error}.") from error


def parse_url(address: str, is_secure: bool) -> str:
    """Accepts `HOST:PORT` too. A bare host is refused, because it could mean port 80 or 8001."""
    if "@" in address:
        raise bad_request("A node's address must not contain credentials: pass `token`.")
    has_scheme = not re.fullmatch(r"[^/]+:\d+/?", address)
    url = re.sub("(?i)^ws", "http", address) if has_scheme else f"http{'s' * is_secure}://{address}"
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme in ("http", "https") and parts.port != 0 and (parts.hostname or "").encode("idna")
    except ValueError:
        is_valid = False
    if not is_valid or re.search("[^!-~]|[?#]", url):
        raise bad_request(f"{address!r} is not a node's address, such as {DEFAULT_URL}.")
    return f"{parts.scheme}://{parts.netloc.lower()}{re.sub('/(connect)?$', '', parts.path)}"


def _read_token(given: str | None) -> str | None:
    token = given if given is not None else os.environ.get("MUFAKAT_TOKEN") or _read_variable_file("MUFAKAT_TOKEN_FILE")
    if token is None:
        return None
    if not isinstance(token, str) or not re.fullmatch("[ -~]*", token := token.lstrip("\ufeff").strip()):
        raise bad_request("The token must be text of printable ASCII. To use a file, pass its contents.")
    if not token and given is None and not os.environ.get("MUFAKAT_TOKEN"):
        warn_once("The file in MUFAKAT_TOKEN_FILE is empty, so the client sends no token. Write the token into it.")
    return token or None


def _read_ca(given: str | bytes | os.PathLike[str] | None) -> str | None:
    given = _decode("ca", given) if isinstance(given, bytes) else given
    is_pem = isinstance(given, str) and "-----BEGIN" in given
    pem = _read_variable_file("MUFAKAT_CA") if given is None else str(given) if is_pem else _read_file("ca", given)
    if pem is None:
        return None
    # `ssl` refuses other characters than ASCII, which the comments of a bundle may have.
    certificates = re.findall("-----BEGIN CERTIFICATE-----[\t-~]+?-----END CERTIFICATE-----", pem)
    if not certificates:
        raise bad_request("The CA must be a certificate in PEM, such as the cluster's ca.pem.")
    return "\n".join(certificates)


def _read_variable_file(variable: str) -> str | None:
    path = os.environ.get(variable)
    return _read_file(variable, path) if path else None


def _read_file(name: str, path: str | os.PathLike[str]) -> str:
    try:
        content = Path(path).read_bytes()
    except (OSError, TypeError, ValueError) as error:
        # The message leaves out the path, which may be a token in the wrong variable.
        why = getattr(error, "strerror", None) or type(error).__name__
        raise bad_request(f"{name} must be the path of a readable file ({why}).") from None
    return _decode(name, content)


def _decode(name: str, content: bytes) -> str:
    # UTF-16 has a zero byte beside each ASCII character.
    if b"\0" in content:
        raise bad_request(f"The file in {name} is not UTF-8 text: save it as UTF-8.")
    # Tokens and certificates are ASCII, so the encoding of the comments in a CA bundle does not matter.
    return content.decode("utf-8-sig", "replace")
