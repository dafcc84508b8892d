// Runs the OpenID provider `https://id.example` of the recipes on port 8443. It accepts any password, and only `alice` is staff.
//
// usage: node recipes.mjs CERTIFICATE KEY CLIENT_SECRET
import { readFileSync } from "node:fs";
import { createServer } from "node:https";

import Provider from "oidc-provider";

const [certificate, key, secret] = process.argv.slice(2);
const staff = { email: "alice@shop.example", groups: ["staff"] };
const others = { email: "guest@other.example", groups: [] };
const provider = new Provider("https://id.example", {
  clients: [
    { client_id: "shop", client_secret: secret, redirect_uris: ["https://shop.example/oauth2/callback"] },
    { client_id: "billing", client_secret: secret, grant_types: ["client_credentials"], response_types: [] },
  ],
  claims: { openid: ["sub", "groups"], email: ["email", "email_verified"] },
  // Puts the claims into the ID token, as most providers do.
  conformIdTokenClaims: false,
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, email_verified: true, ...(sub === "alice" ? staff : others) }),
  }),
  features: {
    clientCredentials: { enabled: true },
    // A token for the resource `urn:NAME` is a JWT with the audience NAME.
    resourceIndicators: {
      getResourceServerInfo: (_, urn) => ({ audience: urn.slice(4), scope: "orders stock", accessTokenFormat: "jwt" }),
    },
  },
});
createServer({ cert: readFileSync(certificate), key: readFileSync(key) }, provider.callback()).listen(8443);
