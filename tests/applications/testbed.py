"""Starts the servers, and haptic with a TLS listener for each of them behind one policy."""

import contextlib
import itertools
import json
import os
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

ADDRESS = "127.77.0.1"
# The port of each server. That of its listener is 1000 higher.
PORTS = {"registry": 7001, "s3": 7002, "grpc": 7003, "web": 7004}
S3_KEYS = ("an-invented-user", "an-invented-password")
GATEWAY_API = "gateway.networking.k8s.io"


def wait_for(description, condition):
    deadline = time.monotonic() + 120
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waiting for {description}")
        time.sleep(0.1)


def is_listening(port):
    with socket.socket() as client:
        return client.connect_ex((ADDRESS, port)) == 0


def manifest(version, kind, name, **fields):
    metadata = {"name": name, "labels": {"kubernetes.io/service-name": name}}
    if kind != "GatewayClass":
        metadata["namespace"] = "shop"
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def policy(kind, name, **fields):
    targets = [{"group": GATEWAY_API, "kind": kind, "name": name}]
    return manifest("haptic.rs/v1alpha1", "RoutePolicy", name, spec={"targetRefs": targets, **fields})


def routes(certificate, key):
    version, tls = f"{GATEWAY_API}/v1", {"certificateRefs": [{"name": "tls"}]}
    listeners = [{"name": name, "protocol": "HTTPS", "port": port + 1000, "tls": tls} for name, port in PORTS.items()]
    yield manifest("v1", "Secret", "tls", type="kubernetes.io/tls", stringData={"tls.crt": certificate, "tls.key": key})
    yield manifest(version, "GatewayClass", "haptic", spec={"controllerName": "haptic.rs/gateway"})
    yield manifest(version, "Gateway", "edge", spec={"gatewayClassName": "haptic", "listeners": listeners})
    yield policy("Gateway", "edge", allowList=["127.0.0.0/8"], rateLimit=["10000/1s"], maxBodySize="1g")
    yield policy("HTTPRoute", "s3", preservePath=True)
    for name, port in PORTS.items():
        yield manifest("v1", "Service", name, spec={"ports": [{"name": "main", "port": 80}]})
        endpoints = {"addressType": "IPv4", "ports": [{"name": "main", "port": port}], "endpoints": [{"addresses": [ADDRESS]}]}
        yield manifest("discovery.k8s.io/v1", "EndpointSlice", name, **endpoints)
        spec = {"parentRefs": [{"name": "edge", "sectionName": name}], "rules": [{"backendRefs": [{"name": name, "port": 80}]}]}
        yield manifest(version, "GRPCRoute" if name == "grpc" else "HTTPRoute", name, spec=spec)


class Testbed:
    """Registers the end of each process with `stack`."""

    def __init__(self, stack, directory):
        self.stack, self.directory = stack, Path(directory)
        self.certificate = self.directory / "tls.crt"
        self.known_reloads = 0

    def start(self, name, command, **environment):
        log = self.stack.enter_context((self.directory / f"{name}.log").open("w"))
        process = subprocess.Popen(command, cwd=self.directory, env=os.environ | environment, stdout=log, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.terminate)

    def start_servers(self):
        tools = Path(os.environ["HAPTIC_REGISTRY_TOOLS_DIR"])
        storage = {"filesystem": {"rootdirectory": str(self.directory / "images")}}
        registry = {"version": 0.1, "storage": storage, "http": {"addr": f"{ADDRESS}:{PORTS['registry']}", "secret": "tests"}}
        (self.directory / "registry.yml").write_text(json.dumps(registry))
        self.start("registry", [tools / "registry", "serve", "registry.yml"], OTEL_TRACES_EXPORTER="none")
        minio = [tools / "minio", "server", "--address", f"{ADDRESS}:{PORTS['s3']}", "--certs-dir", "certificates", "objects"]
        self.start("minio", minio, MINIO_ROOT_USER=S3_KEYS[0], MINIO_ROOT_PASSWORD=S3_KEYS[1], MINIO_BROWSER="off", MINIO_UPDATE="off")
        script = Path(__file__).with_name("servers.py")
        self.start("servers", [sys.executable, script, ADDRESS, str(PORTS["grpc"]), str(PORTS["web"]), self.directory])
        wait_for("the servers", lambda: all(map(is_listening, PORTS.values())))

    def start_haptic(self, haproxy):
        request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -out tls.crt -keyout tls.key -subj /CN=test"
        command = ["openssl", *request.split(), "-addext", f"subjectAltName=IP:{ADDRESS}"]
        subprocess.run(command, cwd=self.directory, check=True, capture_output=True)
        (self.directory / "manifests").mkdir()
        objects = routes(self.certificate.read_text(), (self.directory / "tls.key").read_text())
        (self.directory / "manifests/routes.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
        self.configure(0)
        binary = Path(os.environ["HAPTIC_HAPROXY_DIR"]) / f"haproxy-{haproxy}"
        command = [os.environ["HAPTIC_BIN"], "run", "--standalone", "manifests", "--state", "s", "--haproxy", binary]
        self.start("haptic", command)
        wait_for("the first deployment", lambda: is_listening(PORTS["web"] + 1000))

        stop = threading.Event()
        thread = threading.Thread(target=self.reload_until, args=[stop])
        thread.start()
        self.stack.callback(thread.join)
        self.stack.callback(stop.set)

    def configure(self, generation):
        libraries = [{"name": name, "bundled": True} for name in ["base", "ssl", "annotations", "gateway"]]
        settings = {"bind_address": ADDRESS, "server_timeout": f"{50 + generation}s"}
        config = manifest("haptic.rs/v1alpha1", "HAProxyTemplateConfig", "test", spec={"libraryRefs": libraries, "extraContext": settings})
        (self.directory / "staged").write_text(json.dumps(config))
        (self.directory / "staged").rename(self.directory / "manifests/config.yaml")

    def reloads(self):
        """Returns the number of HAProxy's reloads. Its master does not respond during one."""
        with contextlib.suppress(OSError, StopIteration), socket.socket(socket.AF_UNIX) as master:
            master.settimeout(3)
            master.connect(str(self.directory / "s/run/master.sock"))
            master.sendall(b"show proc\n")
            master.shutdown(socket.SHUT_WR)
            rows = map(str.split, master.makefile())
            self.known_reloads = next(int(row[2]) for row in rows if row[1:2] == ["master"])
        return self.known_reloads

    def reload_until(self, stop):
        for generation in itertools.count(1):
            before = self.reloads()
            self.configure(generation)
            while self.reloads() == before:
                if stop.wait(0.1):
                    return
