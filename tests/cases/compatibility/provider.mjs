// Runs the OpenID provider at which record.sh logs in. It shows no login page, its tokens last 200 years, and its key
// exists only in memory.
//
// usage: node provider.mjs ISSUER
import { Buffer } from "node:buffer";
import { generateKeyPairSync, sign } from "node:crypto";
import { createServer } from "node:http";

const issuer = process.argv[2];
const lifetime = 200 * 365 * 24 * 3600;
const { publicKey, privateKey } = generateKeyPairSync("ed25519");
let nonce;

function idToken() {
  const iat = Math.floor(Date.now() / 1000);
  const parts = [
    { alg: "EdDSA", kid: "1" },
    { iss: issuer, aud: "shop", sub: "ada", nonce, iat, exp: iat + lifetime },
  ];
  const text = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${text}.${sign(null, Buffer.from(text), privateKey).toString("base64url")}`;
}

const documents = {
  "/.well-known/openid-configuration": () => ({
    issuer,
    authorization_endpoint: `${issuer}/login`,
    token_endpoint: `${issuer}/token`,
    jwks_uri: `${issuer}/keys`,
  }),
  "/keys": () => ({ keys: [{ kid: "1", ...publicKey.export({ format: "jwk" }) }] }),
  "/token": () => ({
    token_type: "Bearer",
    expires_in: lifetime,
    id_token: idToken(),
    access_token: "recorded-access-token",
    refresh_token: "recorded-refresh-token",
  }),
};

const { hostname, port } = new URL(issuer);
createServer((request, response) => {
  const { pathname, searchParams: query } = new URL(request.url, issuer);
  if (pathname === "/login") {
    nonce = query.get("nonce");
    response.writeHead(303, { location: `${query.get("redirect_uri")}?code=any&state=${query.get("state")}` }).end();
  } else {
    response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(documents[pathname]?.()));
  }
}).listen(port, hostname);
