#!/usr/bin/env python3
"""Shows that HAProxy alone overlooks a request that follows the discarded body of a refused one.

usage: early-response.py HAPROXY

The read that has both must exceed tune.bufsize minus tune.maxrewrite. The exit code is 1 if the request hangs.
"""

import socket
import subprocess
import sys
import tempfile
import time

ADDRESS = ("127.77.0.2", 8080)
REMAINDER = 15_800
CONFIG = f"""
frontend web
  mode http
  timeout client 30s
  bind {ADDRESS[0]}:{ADDRESS[1]}
  http-request deny
"""


def main() -> None:
    with tempfile.NamedTemporaryFile("w") as config:
        config.write(CONFIG)
        config.flush()
        with subprocess.Popen([sys.argv[1], "-db", "-f", config.name]) as haproxy:
            try:
                time.sleep(1)
                print(send_two_requests())
            except TimeoutError:
                sys.exit("the second request has no response after 3 s")
            finally:
                haproxy.terminate()


def send_two_requests() -> str:
    with socket.create_connection(ADDRESS, timeout=3) as connection:
        connection.sendall(f"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {REMAINDER + 1}\r\n\r\nx".encode())
        connection.recv(4096)
        time.sleep(0.5)
        connection.sendall(b"x" * REMAINDER + b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
        return connection.recv(4096).decode().partition("\r\n")[0]


if __name__ == "__main__":
    main()
