"""Filters that use the standard library and two packages as ordinary code does."""

import logging
import os
import random
import socket
import time
import uuid
from datetime import datetime
from pathlib import Path

import fastjsonschema
import phonenumbers

print("output during the build")
logging.basicConfig(level=logging.DEBUG, format="%(name)s says %(message)s")


class Filters:
    FILTERS = dict.fromkeys(["log", "libraries", "sources", "unavailable"], "An exercise.")

    def __init__(self, config):
        pass

    def log(self, *_):
        print("printed", "ä", 1)
        logging.getLogger("shop").warning("warned %d", 2)
        logging.debug("detail")  # noqa: LOG015 - as ordinary code does
        try:
            compile("(", "<text>", "exec")
        except SyntaxError:
            logging.exception("caught")  # noqa: LOG015
        print("x" * (1 << 20))
        print("unfinished", end="")

    def libraries(self, *_):
        from decimal import Decimal
        from importlib import metadata

        number = phonenumbers.parse("030 123456", "DE")
        try:
            fastjsonschema.validate({"type": "object", "required": ["host"]}, {})
        except fastjsonschema.JsonSchemaValueException as error:
            rule = error.rule
        return [
            phonenumbers.format_number(number, phonenumbers.PhoneNumberFormat.E164),
            rule,
            datetime.strptime("3 May 2024", "%d %B %Y").date().isoformat(),
            str(Decimal("0.1") * 3),
            "bücher.example".encode("idna").decode(),
            metadata.version("fastjsonschema"),
            Path(__file__).with_name("data.txt").read_text(),
        ]

    def sources(self, *_):
        time.sleep(3600)
        return [datetime.now().isoformat(), str(uuid.uuid4()), random.random(), random.Random().random()]

    def unavailable(self, value, *_):
        calls = {
            "/etc/hostname": lambda: open("/etc/hostname"),  # noqa: SIM115 - the call must fail
            "os.mkdir": lambda: os.mkdir("directory"),
            "socket.socket": socket.socket,
            "no_such_module": lambda: __import__("no_such_module"),
        }
        calls[value]()
