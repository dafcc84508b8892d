"""A WSGI application that reports what its server made of a request. The annotation tests run it in gunicorn."""

from collections.abc import Callable
from typing import Any

FIELDS = ("REQUEST_METHOD", "RAW_URI", "PATH_INFO", "QUERY_STRING", "CONTENT_LENGTH", "HTTP_REMOTE_USER")


def application(environ: dict[str, Any], start_response: Callable[[str, list[tuple[str, str]]], object]) -> list[bytes]:
    # Like Django, it reads only as many bytes as CONTENT_LENGTH announces.
    body = environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))
    # Closing a connection with unread bytes would reset it.
    environ["wsgi.input"].read()
    lines = [f"{name}={environ.get(name, '')}\n" for name in FIELDS] + [f"BODY_BYTES={len(body)}\n"]
    # WSGI decodes bytes as Latin-1, so this restores the original ones.
    report = "".join(lines).encode("latin-1")
    headers = [("Content-Type", "text/plain"), ("Content-Length", str(len(report))), ("X-Served-By", "gunicorn")]
    start_response("200 OK", headers)
    return [report]
