"""The manifests of the benchmarks in standalone mode."""

import json
from pathlib import Path

ANNOTATIONS = [
    {"haptic.rs/allow-list": "10.0.0.0/8"},
    {"haptic.rs/cors": "true", "haptic.rs/response-timeout": "30s"},
    {"haptic.rs/replace-prefix": "/v2", "haptic.rs/max-body-size": "8m"},
]
OBJECTS_PER_FILE = 3000

Manifest = dict[str, object]


def write_site(directory: Path, routes: int, others: list[Manifest]) -> str:
    objects = [
        *others,
        manifest("networking.k8s.io/v1", "IngressClass", {"name": "haptic"}, spec={"controller": "haptic.rs/ingress"}),
        *(part for number in range(routes) for part in route(number)),
    ]
    directory.mkdir()
    for start in range(0, len(objects), OBJECTS_PER_FILE):
        documents = map(json.dumps, objects[start : start + OBJECTS_PER_FILE])
        (directory / f"{start}.yaml").write_text("\n---\n".join(documents))
    return str(directory)


def route(number: int) -> list[Manifest]:
    name = f"app-{number}"
    metadata: Manifest = {"name": name, "namespace": f"team-{number % 100}"}
    annotations: Manifest = {"annotations": ANNOTATIONS[number // 3 % len(ANNOTATIONS)]} if number % 3 == 0 else {}
    path = {"path": "/api", "pathType": "Prefix", "backend": {"service": {"name": name, "port": {"number": 80}}}}
    spec = {"ingressClassName": "haptic", "rules": [{"host": f"{name}.example.com", "http": {"paths": [path]}}]}
    addresses = [f"127.{network}.{number // 250}.{number % 250 + 1}" for network in (78, 79)]
    return [
        manifest("networking.k8s.io/v1", "Ingress", metadata | annotations, spec=spec),
        manifest("v1", "Service", metadata, spec={"ports": [{"name": "http", "port": 80}]}),
        manifest(
            "discovery.k8s.io/v1",
            "EndpointSlice",
            metadata | {"labels": {"kubernetes.io/service-name": name}},
            addressType="IPv4",
            ports=[{"name": "http", "port": 8080}],
            endpoints=[{"addresses": [address], "conditions": {"ready": True}} for address in addresses],
        ),
    ]


def manifest(version: str, kind: str, metadata: Manifest, **fields: object) -> Manifest:
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}
