// A real OpenID Connect server on loopback, with a minimal sign-in page.
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import Provider from "oidc-provider";

export const clientSecret = "a secret with + and %, which must be encoded";

function newKey() {
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  return { ...privateKey.export({ format: "jwk" }), kid: randomUUID() };
}

/** Keeps grants and refresh tokens when a provider is restarted with a new key. */
function newStorage() {
  const all = new Map();
  return (kind) => ({
    upsert: (id, value) => void all.set(`${kind} ${id}`, value),
    find: (id) => all.get(`${kind} ${id}`),
    findByUid: (uid) => [...all.values()].find((value) => value.kind === kind && value.uid === uid),
    consume: (id) => void Object.assign(all.get(`${kind} ${id}`), { consumed: true }),
    destroy: (id) => void all.delete(`${kind} ${id}`),
    revokeByGrantId: (id) => void all.delete(`Grant ${id}`),
  });
}

const signInPage = `<!doctype html><title>Provider</title><link rel="icon" href="data:,">
  <form><button name="choice" value="allow">Allow</button>
  <button name="choice" value="deny">Deny</button></form>`;

/** Tokens last for `seconds`. Call `serve` with the console's URL once that is known. */
export async function startProvider(t, seconds) {
  const server = createServer((request, response) => handle(request, response));
  // The tests block this process for seconds. An overdue idle timeout would then close a connection that fetch has just reused.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  // The browser treats localhost and 127.0.0.1 as different sites.
  const issuer = `http://localhost:${server.address().port}`;
  const state = { issuer, refreshes: 0, userExists: true, serve, rotate, serviceToken };
  const adapter = newStorage();
  let key = newKey();
  let provider;
  let redirect;

  async function handle(request, response) {
    const { pathname, searchParams } = new URL(request.url, issuer);
    if (!pathname.startsWith("/interaction/")) return provider.callback()(request, response);
    if (!searchParams.has("choice")) {
      return response.setHeader("Content-Type", "text/html").end(signInPage);
    }
    const { params } = await provider.interactionDetails(request, response);
    const grant = new provider.Grant({ accountId: "dana", clientId: params.client_id });
    grant.addOIDCScope(params.scope);
    const result =
      searchParams.get("choice") === "allow"
        ? { login: { accountId: "dana" }, consent: { grantId: await grant.save() } }
        : { error: "access_denied", error_description: "<b>not today</b>" };
    return provider.interactionFinished(request, response, result);
  }

  function serve(consoleURL = "http://127.0.0.1/console/") {
    redirect = consoleURL;
    provider = new Provider(issuer, {
      adapter,
      jwks: { keys: [key] },
      cookies: { keys: ["only for tests"] },
      clients: [
        {
          client_id: "console",
          client_secret: clientSecret,
          redirect_uris: [redirect],
          grant_types: ["authorization_code", "refresh_token"],
        },
        {
          client_id: "worker",
          client_secret: "worker",
          grant_types: ["client_credentials"],
          response_types: [],
        },
      ],
      enabledJWA: { idTokenSigningAlgValues: ["RS256", "RS512"] },
      claims: { openid: ["sub"], groups: ["groups"] },
      conformIdTokenClaims: false,
      findAccount: (_, sub) =>
        state.userExists
          ? { accountId: sub, claims: () => ({ sub, groups: ["developers"] }) }
          : undefined,
      pkce: { required: () => true },
      issueRefreshToken: () => true,
      rotateRefreshToken: true,
      ttl: {
        IdToken: seconds,
        AccessToken: seconds,
        ClientCredentials: seconds,
        RefreshToken: 600,
        Interaction: 600,
        Session: 600,
        Grant: 600,
      },
      features: {
        devInteractions: { enabled: false },
        clientCredentials: { enabled: true },
        resourceIndicators: {
          getResourceServerInfo: () => ({
            scope: "",
            audience: "pulsemq",
            accessTokenFormat: "jwt",
            jwt: { sign: { alg: "RS512" } },
          }),
        },
      },
    });
    provider.on("grant.success", (context) => {
      if (context.oidc.params.grant_type === "refresh_token") state.refreshes++;
    });
  }

  /** Replaces the signing key and withdraws the old one at the same time. */
  function rotate() {
    key = newKey();
    serve(redirect);
  }

  async function serviceToken() {
    const response = await fetch(`${issuer}/token`, {
      method: "POST",
      headers: { Authorization: `Basic ${btoa("worker:worker")}` },
      body: new URLSearchParams({ grant_type: "client_credentials", resource: "urn:pulsemq" }),
    });
    const body = await response.json();
    if (!response.ok) throw new Error(JSON.stringify(body));
    return body.access_token;
  }

  serve();
  return state;
}
