// Starts an HTTP/1.1 and an HTTP/2 backend, and prints the manifests of routes that set an identity header. After a
// line of input, it sends streams and uploads through the proxy, and prints the failures.
//
// usage: node streams.mjs ADDRESS PROXY_PORT
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash, createHmac, randomBytes } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import http2 from "node:http2";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

const [address, port] = process.argv.slice(2);
const LARGE = Buffer.alloc(8 << 20);
const GRPC = { "content-type": "application/grpc", te: "trailers" };
const WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const UPGRADE = { connection: "upgrade", upgrade: "websocket" };

const key = randomBytes(32);
const claims = { iss: "issuer", aud: "shop", sub: "acme", exp: Math.floor(Date.now() / 1000) + 3600 };
const signed = [{ alg: "HS256" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
const routes = {
  jwt: {
    headers: { authorization: `Bearer ${signed}.${createHmac("sha256", key).update(signed).digest("base64url")}` },
    annotations: {
      "jwt-issuer": "issuer", "jwt-audiences": "shop", "jwt-jwks-secret": "jwks", "jwt-algorithms": "HS256",
      "jwt-claim-headers": "X-User: sub",
    },
  },
  key: {
    headers: { "x-api-key": "an-invented-key" },
    annotations: { "api-key-secret": "keys", "api-key-consumer-header": "X-User" },
  },
};

async function read(stream) {
  const chunks = [];
  stream.on("data", (chunk) => chunks.push(chunk));
  await once(stream, "end");
  return Buffer.concat(chunks);
}

function message(size) {
  const bytes = Buffer.alloc(size);
  bytes.writeUInt32BE(size - 5, 1);
  return bytes;
}

function respond(request, response) {
  if (request.url.endsWith("/large")) {
    request.resume().on("end", () => response.end(Buffer.alloc(60 << 20)));
  } else if (request.url.endsWith("/close")) {
    request.resume().on("end", () => request.socket.end("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nclosed"));
  } else if (request.url.endsWith("/echo")) {
    response.addTrailers({ "grpc-status": "0" });
    // Like a gRPC server, this reads a whole message before it responds.
    let pending = Buffer.alloc(0);
    request.on("end", () => response.end()).on("data", (chunk) => {
      pending = Buffer.concat([pending, chunk]);
      if (pending.length < 5 || pending.length < 5 + pending.readUInt32BE(1)) return;
      response.write(pending);
      pending = Buffer.alloc(0);
    });
  } else {
    read(request).then((body) => response.end(`${request.headers["x-user"]} ${body.length}`), () => {});
  }
}

async function manifests() {
  const servers = { http1: http.createServer(respond), http2: http2.createServer(respond) };
  servers.http1.on("upgrade", (request, socket) => {
    const accept = createHash("sha1").update(request.headers["sec-websocket-key"] + WEBSOCKET_GUID).digest("base64");
    socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n");
    socket.write(`Sec-WebSocket-Accept: ${accept}\r\n\r\n`);
    socket.on("error", () => {}).pipe(socket);
  });
  const object = (apiVersion, kind, metadata, rest) => ({ apiVersion, kind, metadata: { namespace: "shop", ...metadata }, ...rest });
  const jwks = JSON.stringify({ keys: [{ kty: "oct", alg: "HS256", k: key.toString("base64url") }] });
  const objects = [
    object("v1", "Secret", { name: "jwks" }, { stringData: { "jwks.json": jwks } }),
    object("v1", "Secret", { name: "keys" }, { stringData: { acme: routes.key.headers["x-api-key"] } }),
  ];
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
  const paths = Object.keys(servers).map((name) => (
    { path: name === "http1" ? "/" : `/${name}`, pathType: "Prefix", backend: { service: { name, port: { number: 80 } } } }
  ));
  for (const [name, route] of Object.entries(routes)) {
    const annotations = Object.fromEntries(Object.entries(route.annotations).map(([it, value]) => [`haptic.rs/${it}`, value]));
    const spec = { ingressClassName: "haptic", rules: [{ host: `${name}.test`, http: { paths } }] };
    objects.push(object("networking.k8s.io/v1", "Ingress", { name, annotations }, { spec }));
  }
  return objects;
}

async function pingPong(stream, sizes) {
  let received = 0;
  stream.on("data", (chunk) => { received += chunk.length; });
  for (const size of sizes) {
    received = 0;
    stream.write(message(size));
    while (received < size) await once(stream, "data");
  }
}

// Each gets functions that start a request over a new HTTP/1.1 connection, or over its own HTTP/2 connection.
const scenarios = {
  async "two-way stream"(_, h2) {
    const stream = h2("/http2/echo", GRPC);
    await pingPong(stream, [5, 100, 20_000, 5, 300_000, 5, 1 << 20, 5]);
    const [trailers] = await once(stream.end(), "trailers");
    assert.equal(trailers["grpc-status"], "0");
  },
  async "unary call"(_, h2) {
    const stream = h2("/http2/echo", GRPC).end(message(100));
    const [body, [trailers]] = await Promise.all([read(stream), once(stream, "trailers")]);
    assert.deepEqual([body, trailers["grpc-status"]], [message(100), "0"]);
  },
  async "HTTP/2 upload"(_, h2) {
    for (const path of ["/http1", "/http2"]) {
      for (const headers of [{}, { "content-length": LARGE.length }]) {
        assert.equal(String(await read(h2(path, headers).end(LARGE))), `acme ${LARGE.length}`);
      }
    }
  },
  async "chunked upload"(h1) {
    const [response] = await once(h1("/http1", { "transfer-encoding": "chunked" }).end(LARGE), "response");
    assert.equal(String(await read(response)), `acme ${LARGE.length}`);
  },
  async "100-continue"(h1) {
    for (const headers of [{ "transfer-encoding": "chunked" }, { "content-length": 100_000 }]) {
      const request = h1("/http1", { expect: "100-continue", ...headers });
      await once(request, "continue");
      const [response] = await once(request.end(LARGE.subarray(0, 100_000)), "response");
      assert.equal(String(await read(response)), "acme 100000");
    }
  },
  async WebSocket(h1) {
    const headers = { ...UPGRADE, "sec-websocket-key": "dGhlIHNhbXBsZSBub25jZQ==", "sec-websocket-version": 13 };
    const [, socket] = await once(h1("/http1", headers, "GET").end(), "upgrade");
    await pingPong(socket, [5, 100_000, 5]);
  },
  async "upload beside an unread response"(_, h2) {
    await once(h2("/http1/large", {}).end(LARGE.subarray(0, 70_000)), "response");
    await sleep(300);
    assert.equal(String(await read(h2("/http1", {}).end(LARGE.subarray(0, 70_000)))), "acme 70000");
  },
  async "100-continue and a response without a length"(h1) {
    const request = h1("/http1/close", { expect: "100-continue", "transfer-encoding": "chunked" });
    await once(request, "continue");
    const [response] = await once(request.end("body"), "response");
    assert.equal(String(await read(response)), "closed");
  },
};

process.stdout.write(`${JSON.stringify(await manifests())}\n`);
await once(process.stdin, "data");
const failures = [];
for (const [name, scenario] of Object.entries(scenarios)) {
  for (const [route, { headers: credentials }] of Object.entries(routes)) {
    const host = `${route}.test`;
    const h1 = (path, headers, method = "POST") =>
      http.request({ host: address, port, path, method, agent: false, headers: { host, ...credentials, ...headers } });
    const session = http2.connect(`http://${address}:${port}`).on("error", () => {});
    const h2 = (path, headers) => session
      .request({ ":method": "POST", ":authority": host, ":path": path, ...credentials, ...headers }).on("error", () => {});
    const timeout = sleep(20_000).then(() => assert.fail("timed out"));
    await Promise.race([scenario(h1, h2), timeout]).catch((error) => failures.push(`${name} on ${host}: ${error.message}`));
    session.destroy();
  }
}
process.stdout.write(`failures: ${JSON.stringify(failures)}\n`, () => process.exit());
