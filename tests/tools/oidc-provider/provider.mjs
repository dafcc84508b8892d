// Runs an OpenID provider on loopback that accepts any user. It prints its issuer, and then one line for each event.
//
// usage: node provider.mjs CONFIGURATION      oidc-provider's configuration as JSON
import { once } from "node:events";
import { createServer } from "node:http";

import Provider from "oidc-provider";

const server = createServer().listen(0, "127.0.0.1");
await once(server, "listening");
const issuer = `http://127.0.0.1:${server.address().port}`;
const provider = new Provider(issuer, { ...JSON.parse(process.argv[2]), issueRefreshToken: () => true });
provider.use((context, next) => {
  // The login pages would load a font from the internet.
  context.set("content-security-policy", "default-src 'self' 'unsafe-inline'");
  return next();
});
for (const event of ["grant.error", "grant.revoked"]) {
  provider.on(event, () => console.log(event));
}
provider.on("grant.success", (context) => console.log(context.oidc.params.grant_type));
server.on("request", provider.callback());
console.log(issuer);
