// Starts HTTP/1.1 and HTTP/2 backends with and without TLS, and prints the manifests of routes with and without a hop
// inside HAProxy. After a line of input, it checks that the proxy does not change their traffic, and prints the failures.
//
// usage: node transparency.mjs ADDRESS LIBRARY
// With the library ingress-nginx, which changes the defaults of all Ingresses, only the scenarios for nginx run.
// The proxy listens there on 8080, and on 8090 for the Gateway shop/edge.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import http from "node:http";
import http2 from "node:http2";
import https from "node:https";
import net from "node:net";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

const address = process.argv[2];
const GRPC = { "content-type": "application/grpc", te: "trailers" };
const CHUNKED = { "transfer-encoding": "chunked" };
const LARGE = Buffer.alloc(60 << 20);
const MANY = Object.fromEntries(Array.from({ length: 110 }, (_, index) => [`x-${index}`, "1"]));
const ingresses = {
  plain: {},
  metered: { "max-body-size": "100m" },
  limited: { "bandwidth-limit": "1g" },
  repeatable: { "repeatable-requests": "true" },
  uncompressed: { compression: "false", "max-body-size": "100m" },
  denied: { "allow-list": "192.0.2.1" },
  closed: { "allow-list": "nobody" },
  keyed: { "api-key-secret": "keys" },
  rated: { "rate-limit": "1/1h" },
  small: { "max-body-size": "1k" },
};
/** These routes lead to the backends with TLS. */
const withTls = { tls: {}, "tls-metered": ingresses.limited };
const EVERY_HOP = ["plain", "metered", "limited", "timed", ...Object.keys(withTls)];

/** What the backends have seen, by path. */
const [seen, executions] = [new EventEmitter(), new Map()];
const usedOnce = new WeakSet();

async function read(stream) {
  const chunks = [];
  stream.on("data", (chunk) => chunks.push(chunk));
  await once(stream, "end");
  return Buffer.concat(chunks);
}

const handlers = {
  async die(request) {
    await read(request);
    executions.set(request.url, (executions.get(request.url) ?? 0) + 1);
    (request.stream?.session ?? request.socket).destroy();
  },
  async port(request, response) {
    await read(request);
    response.end(String(request.socket.remotePort));
  },
  async large(request, response) {
    await read(request);
    response.end(LARGE);
  },
  async close(request) {
    await read(request);
    request.socket.end("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nclosed");
  },
  async text(request, response) {
    await read(request);
    response.setHeader("content-type", "text/plain").end("text ".repeat(1000));
  },
  async reason(request, response) {
    await read(request);
    response.writeHead(400, "Version 1.2.3 exists already").end();
  },
  /** Closes a connection when its second request for this path arrives. */
  async once(request, response) {
    await read(request);
    if (usedOnce.has(request.socket)) return request.socket.destroy();
    usedOnce.add(request.socket);
    return response.end();
  },
  reset: (request) => (request.stream?.session ?? request.socket).destroy(),
  refuse: (request, response) => response.writeHead(401).end("refused"),
  echo: (request, response) => request.on("data", (chunk) => response.write(chunk)).on("end", () => response.end()),
  many: (request, response) => response.writeHead(200, MANY).end(request.headers["x-109"]),
  hold: (request, response) => seen.emit(request.url, response),
};

function respond(request, response) {
  const name = request.url.replace("/http2", "").split("/")[1];
  const size = async () => response.end(String((await read(request)).length));
  Promise.resolve((handlers[name] ?? size)(request, response)).catch(() => {});
}

async function manifests() {
  const command = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=backend -keyout -";
  const pem = execFileSync("openssl", command.split(" "), { stdio: ["ignore", "pipe", "ignore"] });
  const [tls, memory] = [{ key: pem, cert: pem }, { maxSessionMemory: 1000 }];
  const servers = {
    http1: http.createServer(respond), https1: https.createServer(tls, respond),
    http2: http2.createServer(memory, respond), https2: http2.createSecureServer({ ...tls, ...memory }, respond),
  };
  // Node.js itself rejects raw bytes in a URL.
  for (const server of [servers.http1, servers.https1]) {
    server.on("clientError", ({ rawPacket }, socket) => {
      const status = String(rawPacket).startsWith("GET /?q=ü ") ? "200 OK" : "400 Bad Request";
      socket.end(`HTTP/1.1 ${status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`);
    });
  }
  const object = (apiVersion, kind, metadata, rest) => ({ apiVersion, kind, metadata: { namespace: "shop", ...metadata }, ...rest });
  const objects = [object("v1", "Secret", { name: "keys" }, { stringData: { acme: "an-invented-key" } })];
  for (const [name, server] of Object.entries(servers)) {
    await once(server.listen(0, address), "listening");
    const appProtocol = name === "http2" ? "kubernetes.io/h2c" : "http";
    objects.push(
      object("v1", "Service", { name }, { spec: { ports: [{ name: "http", port: 80, appProtocol }] } }),
      object("discovery.k8s.io/v1", "EndpointSlice", { name, labels: { "kubernetes.io/service-name": name } }, {
        addressType: "IPv4", ports: [{ name: "http", port: server.address().port }], endpoints: [{ addresses: [address] }],
      }),
    );
  }
  const prefixes = [["/", "http1"], ["/http2", "http2"]];
  const addIngress = (name, host, options, services) => {
    const paths = services.map(([path, name]) => ({ path, pathType: "Prefix", backend: { service: { name, port: { number: 80 } } } }));
    const annotations = Object.fromEntries(Object.entries(options).map(([key, value]) => [`haptic.rs/${key}`, value]));
    const spec = { ingressClassName: "haptic", rules: [{ host: `${host}.test`, http: { paths } }] };
    objects.push(object("networking.k8s.io/v1", "Ingress", { name, annotations }, { spec }));
  };
  for (const [name, options] of Object.entries(ingresses)) addIngress(name, name, options, prefixes);
  for (const [name, options] of Object.entries(withTls)) {
    addIngress(`${name}-1`, name, { ...options, "backend-protocol": "https" }, [["/", "https1"]]);
    addIngress(`${name}-2`, name, { ...options, "backend-protocol": "h2" }, [["/http2", "https2"]]);
  }
  addIngress("nginx", "nginx", {}, prefixes);
  const rules = prefixes.map(([value, name]) => (
    { matches: [{ path: { value } }], backendRefs: [{ name, port: 80 }], timeouts: { request: "1h" } }
  ));
  const spec = { parentRefs: [{ name: "edge" }], hostnames: ["timed.test"], rules };
  return [...objects, object("gateway.networking.k8s.io/v1", "HTTPRoute", { name: "timed" }, { spec })];
}

/** One HTTP/1.1 connection at a time and one HTTP/2 connection to a route. */
class Client {
  constructor(route) {
    [this.host, this.port] = [`${route}.test`, route === "timed" ? 8090 : 8080];
    this.agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
    this.session = http2.connect(`http://${address}:${this.port}`, { maxHeaderListPairs: 512 }).on("error", () => {});
    // Only the window of a stream may stop an unread response.
    this.session.on("connect", () => this.session.setLocalWindowSize(1 << 30));
  }

  h1(method, path, headers = {}) {
    const { host, port, agent } = this;
    return http.request({ host: address, port, path, method, agent, headers: { host, ...headers } });
  }

  h2(method, path, headers = {}) {
    return this.session.request({ ":method": method, ":authority": this.host, ":path": path, ...headers }, { endStream: method === "GET" });
  }

  /** Returns the status, the body and the headers. */
  async send(protocol, method, path, headers = {}, body = undefined) {
    const request = this[protocol](method, path, headers);
    const [response] = await once(protocol === "h2" && method === "GET" ? request : request.end(body), "response");
    return protocol === "h1"
      ? [response.statusCode, String(await read(response)), response.headers]
      : [response[":status"], String(await read(request)), response];
  }

  close() {
    this.agent.destroy();
    this.session.destroy();
  }
}

async function assertGrpcError(client, code, body = "call") {
  const stream = client.h2("POST", "/http2/", GRPC).on("error", () => {}).end(body);
  const [headers, flags] = await once(stream, "response");
  assert.deepEqual([headers[":status"], headers["content-type"], headers["grpc-status"]], [200, "application/grpc", code]);
  assert.ok(headers["grpc-message"], "the error has no message");
  assert.ok(flags & http2.constants.NGHTTP2_FLAG_END_STREAM, "the headers do not end the stream");
}

// Each has its routes, and a function that gets a client.
const scenarios = {
  "a request whose backend dies runs once": [EVERY_HOP, async (client) => {
    for (const [protocol, prefix] of [["h1", ""], ["h2", ""], ["h1", "/http2"], ["h2", "/http2"]]) {
      for (const [method, headers] of [["POST", {}], ["PUT", {}], ["POST", protocol === "h2" ? GRPC : CHUNKED]]) {
        await client.send(protocol, "GET", `${prefix}/`);
        await client.send(protocol, method, `${prefix}/`, headers, "order");
        const path = `${prefix}/die/${randomUUID()}`;
        const [status] = await client.send(protocol, method, path, headers, "order");
        assert.deepEqual([status, executions.get(path)], [502, 1], `${protocol} ${method} ${path} gave ${status}`);
      }
    }
  }],
  "requests reuse connections": [["plain", "tls", "repeatable"], async (client) => {
    const unsafe = [["POST", "/port", {}], ["POST", "/http2/port", GRPC], ["GET", "/http2/port", {}]];
    for (const [method, path, headers] of [["GET", "/port", {}], ...unsafe]) {
      const ports = new Set();
      for (let count = 0; count < 20; count += 1) ports.add((await client.send("h2", method, path, headers))[1]);
      assert.ok(ports.size <= 10, `${method} ${path} used ${ports.size} connections`);
    }
  }],
  "a client's first GET reuses a connection": [["plain", "tls"], async (_, route) => {
    const ports = new Set();
    for (let count = 0; count < 20; count += 1) {
      const client = new Client(route);
      ports.add((await client.send("h1", "GET", "/port"))[1]);
      client.close();
    }
    assert.ok(ports.size <= 10, `${ports.size} connections`);
  }],
  "a failure has the same page on a reused and on a new connection": [["plain"], async (client) => {
    const pages = [];
    for (const headers of [{}, { expect: "100-continue" }]) {
      await client.send("h1", "POST", "/", {}, "order");
      const path = `/die/${randomUUID()}`;
      const [status, body, response] = await client.send("h1", "POST", path, headers, "order");
      pages.push([status, body, response["content-type"], response["cache-control"], executions.get(path)]);
    }
    assert.deepEqual(pages[0], pages[1]);
  }],
  "an upload whose backend resets the connection gets 502": [["plain", "tls"], async (client) => {
    for (const [protocol, prefix] of [["h1", ""], ["h2", ""], ["h2", "/http2"]]) {
      await client.send(protocol, "POST", `${prefix}/`, {}, "order");
      const request = client[protocol]("POST", `${prefix}/reset`).on("error", () => {});
      const [response] = await Promise.all([once(request, "response"), request.write(Buffer.alloc(500_000))]);
      assert.equal(response[0].statusCode ?? response[0][":status"], 502, `${protocol} ${prefix}`);
      request.destroy();
    }
  }],
  "an upload that ends early takes no other request": [[...EVERY_HOP, "repeatable"], async (client) => {
    for (const method of ["POST", "GET"]) {
      const headers = { ":method": method, ":authority": client.host, ":path": "/refuse", "content-length": 4_000_000 };
      const upload = client.session.request(headers, { endStream: false }).on("error", () => {}).resume();
      await Promise.all([once(upload, "response"), upload.write("start")]);
      await new Promise((resolve) => upload.on("close", resolve).end());
      assert.deepEqual((await client.send("h2", method, "/", {}, "")).slice(0, 2), [200, "0"]);
    }
  }],
  "a status line keeps its reason phrase": [EVERY_HOP, async (client) => {
    for (const headers of [{}, CHUNKED]) {
      const [response] = await once(client.h1("PUT", "/reason", headers).end(Buffer.alloc(100_000)), "response");
      await read(response);
      assert.deepEqual([response.statusCode, response.statusMessage], [400, "Version 1.2.3 exists already"]);
      assert.deepEqual(Object.keys(response.headers).filter((name) => name.startsWith("x-haptic")), []);
    }
  }],
  "PUT and DELETE succeed on a route of nginx as an idle connection closes": [["nginx"], async (client) => {
    for (const [method, body] of [["PUT", "a"], ["PUT", Buffer.alloc(200_000)], ["DELETE", undefined]]) {
      for (let count = 0; count < 4; count += 1) assert.equal((await client.send("h1", method, "/once", {}, body))[0], 200, method);
    }
  }],
  "an unread response holds up no other": [[...EVERY_HOP, "repeatable"], async (client) => {
    for (const [path, headers] of [["", {}], ["/http2", GRPC]]) {
      const body = Buffer.alloc(70_000);
      await once(client.h2("POST", `${path}/large`, headers).on("error", () => {}).end(body), "response");
      await once(client.h2("GET", `${path}/large`).on("error", () => {}), "response");
      await sleep(200);
      assert.deepEqual((await client.send("h2", "POST", `${path}/`, headers, body)).slice(0, 2), [200, "70000"]);
      assert.equal((await client.send("h2", "GET", `${path}/`))[0], 200);
    }
  }],
  "a two-way stream passes every message": [EVERY_HOP, async (client) => {
    const stream = client.h2("POST", "/http2/echo", GRPC);
    for (const message of ["one", "two", "three"]) {
      stream.write(message);
      assert.equal(String((await once(stream, "data"))[0]), message);
    }
    await once(stream.end(), "end");
  }],
  "an offer of h2c is declined": [EVERY_HOP, async (client) => {
    const offer = { ...CHUNKED, connection: "Upgrade, HTTP2-Settings", upgrade: "h2c", "http2-settings": "AAMAAABkAAQAAP__" };
    // Some proxies send `Connection: upgrade` with every request.
    for (const headers of [offer, { ...CHUNKED, connection: "upgrade" }]) {
      assert.deepEqual((await client.send("h1", "POST", "/", headers, Buffer.alloc(100_000))).slice(0, 2), [200, "100000"]);
    }
  }],
  "a response without a length is complete after 100-continue": [EVERY_HOP, async (client) => {
    const request = client.h1("PUT", "/close", { ...CHUNKED, expect: "100-continue" });
    await once(request, "continue");
    const [response] = await once(request.end("body"), "response");
    assert.equal(String(await read(response)), "closed");
  }],
  "raw bytes in a query pass only over HTTP/2": [EVERY_HOP, async (client) => {
    const socket = net.connect(client.port, address);
    socket.write(`GET /?q=ü HTTP/1.1\r\nHost: ${client.host}\r\nConnection: close\r\n\r\n`);
    assert.match(String(await read(socket)), /^HTTP\/1.1 400/);
    assert.equal((await client.send("h2", "GET", Buffer.from("/?q=ü").toString("latin1")))[0], 200);
  }],
  "110 headers pass": [EVERY_HOP, async (client) => {
    for (const protocol of ["h1", "h2"]) {
      const [status, body, headers] = await client.send(protocol, "GET", "/many", MANY);
      assert.deepEqual([status, body, headers["x-109"]], [200, "1", "1"]);
    }
  }],
  "a backend learns that its client has left": [EVERY_HOP, async (client) => {
    for (const hasStarted of [false, true]) {
      const path = `/hold/${randomUUID()}`;
      const request = client.h1("GET", path).on("error", () => {}).end();
      const [response] = await once(seen, path);
      if (hasStarted) await Promise.all([once(request, "response"), response.write("first")]);
      await Promise.all([once(response, "close"), request.destroy()]);
    }
  }],
  // The kernel holds a corked chunk back for 200 ms. Load can delay some of the rounds, but not all.
  "chunks are not held back": [EVERY_HOP, async (client) => {
    const path = `/hold/${randomUUID()}`;
    const request = client.h1("GET", path).end();
    const [backend] = await once(seen, path);
    backend.setHeader("content-type", "application/x-ndjson").write("{}\n");
    const [response] = await once(request, "response");
    await once(response, "data");
    let isHeld = true;
    for (let round = 0; round < 20 && isHeld; round += 1) {
      const arrival = once(response, "data");
      backend.write("{}\n");
      isHeld = await Promise.race([arrival.then(() => false), sleep(150, true)]);
      await arrival;
    }
    response.on("error", () => {});
    assert.ok(!isHeld);
  }],
  "a route decides on compression, also behind a hop": [[...EVERY_HOP, "uncompressed"], async (client, route) => {
    for (const [method, headers, body] of [["GET", {}], ["POST", CHUNKED, Buffer.alloc(100_000)]]) {
      const [, , response] = await client.send("h1", method, "/text", { ...headers, "accept-encoding": "gzip" }, body);
      assert.equal(response["content-encoding"], route === "uncompressed" ? undefined : "gzip", method);
    }
  }],
  "a denied call gets a gRPC status": [["denied", "closed", "keyed"], (client, route) => assertGrpcError(client, route === "keyed" ? "16" : "7")],
  "a call over a limit gets a gRPC status": [["rated", "small"], async (client) => {
    await client.send("h2", "GET", "/");
    for (const size of [2000, 500_000]) await assertGrpcError(client, "8", Buffer.alloc(size));
  }],
};

process.stdout.write(`${JSON.stringify(await manifests())}\n`);
await once(process.stdin, "data");
const failures = [];
for (const [name, [routes, scenario]] of Object.entries(scenarios)) {
  for (const route of routes.filter((route) => (route === "nginx") === (process.argv[3] === "ingress-nginx"))) {
    const client = new Client(route);
    const timeout = sleep(Number(process.env.SCENARIO_TIMEOUT ?? 30_000)).then(() => assert.fail("timed out"));
    await Promise.race([scenario(client, route), timeout]).catch((error) => failures.push(`${name}, on ${route}: ${error.message}`));
    client.close();
  }
}
process.stdout.write(`failures: ${JSON.stringify(failures)}\n`, () => process.exit());
