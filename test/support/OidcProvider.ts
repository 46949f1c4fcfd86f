// Runs a real OpenID Connect provider, `oidc-provider`, in the test's process. Its host is `localhost`, so a browser sees
// another site than a broker on 127.0.0.1. Like Keycloak, it puts roles only into the access token. Unlike Keycloak, it
// rotates each refresh token, and revokes the grant if an old one comes again. As the standard says, it gives a refresh
// token only for the scope offline_access, and in the code flow only with `prompt=consent`.
import { generateKeyPairSync, randomUUID } from "node:crypto"
import * as http from "node:http"
import * as https from "node:https"
import { text } from "node:stream/consumers"
import { Provider } from "oidc-provider"
import { fetchTrusting, type Trusting } from "../../src/base/platform/outbound/fetchTrusting.ts"
import { freePort } from "./freePort.ts"

export interface ProviderUser {
  /** Only UserInfo has these claims. */
  userInfo?: object
  /** In the ID token and in the access token. */
  groups: ReadonlyArray<string>
  /** In the access token, as `realm_access.roles`. */
  roles?: ReadonlyArray<string>
  /** Further claims of both tokens. */
  claims?: Readonly<Record<string, unknown>>
  isDisabled?: boolean
}

export interface ProviderOptions {
  /** The addresses of dashboards, each with a slash at its end. `allow` adds more. */
  readonly dashboards?: ReadonlyArray<string>
  readonly tls?: { readonly cert: string; readonly key: string }
  readonly hasTrailingSlash?: boolean
  readonly hasEndSession?: boolean
  readonly hasOpaqueAccessTokens?: boolean
  /** With opaque access tokens: only UserInfo has the name and the groups. */
  readonly hasBareIdTokens?: boolean
}

export interface ProviderTokens {
  readonly access_token: string
  readonly id_token: string
  readonly refresh_token?: string
}

const resource = "urn:emqttd:api"
const scope = "openid profile email offline_access"
const deviceGrant = "urn:ietf:params:oauth:grant-type:device_code"
const page = (body: string) => `<!doctype html><html lang="en"><title>Provider</title>${body}</html>`

/** The cookies of one person at the provider, for tests without a browser. */
export type CookieJar = Map<string, string>

export class OidcProvider {
  /** The "sub" of a user is `id-NAME`. Tests may change the users at any time. */
  readonly users = new Map<string, ProviderUser>([
    ["ann", { groups: ["admins"] }],
    ["bob", { groups: [], roles: ["staff"] }],
    ["eve", { groups: ["guests"] }]
  ])
  /** The grant type of each request to the token endpoint that has succeeded. */
  readonly grants: Array<string> = []
  /** Each token that the token endpoint has issued. */
  readonly issued: Array<ProviderTokens> = []
  /** While it is true, each request gets the status 503. */
  isDown = false
  accessTokenSeconds = 300
  /** Each request waits for it. */
  gate: ((path: string) => Promise<unknown> | undefined) | undefined
  readonly issuer: string
  readonly signingKey = generateKeyPairSync("rsa", { modulusLength: 2_048 }).privateKey
  private readonly provider: Provider
  private readonly server: http.Server
  private dashboards: ReadonlyArray<string> = []
  private readonly trusting: Trusting | undefined

  private constructor(port: number, options: ProviderOptions) {
    const { hasTrailingSlash, tls } = options
    this.issuer = `${tls ? "https" : "http"}://localhost:${port}${hasTrailingSlash ? "/" : ""}`
    this.trusting = tls && fetchTrusting({ ca: tls.cert, dialLimits: undefined })
    this.provider = new Provider(this.issuer, this.configuration(options))
    this.provider.on("grant.success", ({ body, oidc }) => {
      this.grants.push(oidc.params.grant_type)
      this.issued.push(body)
    })
    const ofProvider = this.provider.callback()
    const respond: http.RequestListener = async (request, response) => {
      await this.gate?.(request.url ?? "")
      if (this.isDown) response.writeHead(503).end("down")
      else if (!request.url?.startsWith("/interaction/")) ofProvider(request, response)
      else await this.interact(request, response).catch((error) => response.writeHead(500).end(String(error)))
    }
    this.server = tls ? https.createServer(tls, respond) : http.createServer(respond)
  }

  /**
   * Its clients are `dashboard` (code flow), `ctl` (public, device flow), and `script` and `other` (device flow). Each
   * secret is `secret-ID`. Access tokens are JWTs with the audience `emqttd`, and name their client in `client_id`.
   */
  static async start(options: ProviderOptions = {}): Promise<OidcProvider> {
    const port = await freePort()
    const started = new OidcProvider(port, options)
    await started.allow(...options.dashboards ?? [])
    await new Promise<void>((resolve) => started.server.listen(port, "127.0.0.1", resolve))
    return started
  }

  /** The table `[sso]` for this provider: ann is an administrator, bob a viewer, and eve gets nothing. */
  get settings() {
    return {
      issuer: this.issuer,
      client_id: "dashboard",
      client_secret: "secret-dashboard",
      scopes: ["profile", "email", "offline_access"],
      administrators: ["admins"],
      viewers: ["staff"],
      audience: "emqttd",
      ctl_client_id: "ctl",
      api_clients: ["script"]
    }
  }

  /** Registers the redirect URIs of dashboards and of oauth2-proxy. The first one gets the back-channel logouts. */
  async allow(...dashboards: ReadonlyArray<string>): Promise<void> {
    const all = this.dashboards = [...this.dashboards, ...dashboards]
    if (all.length === 0) return
    await this.provider.Client.adapter.upsert("dashboard", {
      client_id: "dashboard",
      client_secret: "secret-dashboard",
      grant_types: ["authorization_code", "refresh_token"],
      redirect_uris: all.flatMap((one) => [`${one}sso/callback`, `${one}oauth2/callback`]),
      post_logout_redirect_uris: all,
      backchannel_logout_uri: `${all[0]}sso/logout`,
      backchannel_logout_session_required: true
    })
  }

  /**
   * Does what a person does in a browser: opens the URL, logs in and confirms. Returns the first URL outside of the
   * provider, or the URL of its last page. It approves a device if it gets `verification_uri_complete`.
   */
  async visit(start: string, user: string, cookies: CookieJar = new Map()): Promise<string> {
    let [url, body]: [URL, URLSearchParams?] = [new URL(start)]
    for (let step = 0; step < 20; step++) {
      if (url.origin !== new URL(this.issuer).origin) return url.href
      const cookie = [...cookies].map((pair) => pair.join("=")).join("; ")
      const response = await this.fetch(url, body, { cookie })
      for (const line of response.headers.getSetCookie()) {
        const [, name = "", value = ""] = /^([^=]*)=([^;]*)/.exec(line) ?? []
        cookies.set(name, value)
      }
      const [location, html] = [response.headers.get("location"), await response.text()]
      if (response.status >= 400) throw new Error(`The provider responded with ${response.status}: ${html}`)
      const next = location ?? /<form[^>]* action="([^"]*)"/.exec(html)?.[1]
      if (next === undefined) return url.href
      const hidden = [...html.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)].map((found) => found.slice(1))
      body = location === null ? new URLSearchParams([...hidden, ["user", user], ["logout", "yes"]]) : undefined
      url = new URL(next, url)
    }
    throw new Error("The provider redirects without end.")
  }

  /** Gets the tokens of a user by the device flow. */
  async tokensOf(user: string, clientId: "ctl" | "script" | "other" = "ctl"): Promise<ProviderTokens> {
    const client = { client_id: clientId, ...clientId === "ctl" ? {} : { client_secret: `secret-${clientId}` } }
    const post = async (path: string, form: Readonly<Record<string, string>>) =>
      (await this.fetch(new URL(path, this.issuer), new URLSearchParams({ ...client, ...form }))).json()
    const { device_code, verification_uri_complete } = await post("/device/auth", { scope })
    await this.visit(verification_uri_complete, user)
    return post("/token", { grant_type: deviceGrant, device_code })
  }

  stop(): Promise<void> {
    this.trusting?.close()
    this.server.closeAllConnections()
    return new Promise((resolve) => this.server.close(() => resolve()))
  }

  private fetch(url: URL, body?: URLSearchParams, headers = {}): Promise<Response> {
    const tls = this.trusting?.optionsFor(url.href, true)
    return fetch(url, { method: body ? "POST" : "GET", body: body ?? null, headers, redirect: "manual", ...tls })
  }

  private claimsOf(sub: string) {
    const name = sub.replace(/^id-/, "")
    const user = this.users.get(name)
    if (user === undefined || user.isDisabled) return undefined
    const both = { preferred_username: name, email: `${name}@example.org`, groups: user.groups, ...user.claims }
    return {
      userInfo: user.userInfo,
      id: { sub, ...both },
      access: { ...both, realm_access: { roles: user.roles ?? [] } }
    }
  }

  /** The login page has the field "User" and the button "Sign in". Consent needs no page. */
  private async interact(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const { params, session } = await this.provider.interactionDetails(request, response)
    const user = new URLSearchParams(await text(request)).get("user")
    const accountId = user === null ? undefined : `id-${user}`
    if (accountId === undefined && (session === undefined || params.prompt?.split(" ").includes("login"))) {
      const form = `<form method="post" action="${request.url}"><label>User <input name="user"></label>` +
        `<button>Sign in</button></form>`
      return void response.writeHead(200, { "content-type": "text/html" }).end(page(form))
    }
    if (this.claimsOf(accountId ?? session.accountId) === undefined) {
      const error = { error: "access_denied", error_description: "The account is disabled." }
      return this.provider.interactionFinished(request, response, error)
    }
    await this.provider.interactionFinished(request, response, {
      consent: {},
      ...accountId && { login: { accountId } }
    })
  }

  private configuration({ hasBareIdTokens, hasEndSession = true, hasOpaqueAccessTokens }: ProviderOptions) {
    const device = { grant_types: [deviceGrant, "refresh_token"], response_types: [], redirect_uris: [] }
    const show = (body: (form: string) => string) => (context: { body: string }, form = "") => {
      context.body = page(body(form))
    }
    const button = (form: string, label: string) =>
      `<button form="${/id="([^"]*)"/.exec(form)?.[1]}" name="logout" value="yes">${label}</button>`
    return {
      adapter: memoryAdapter(),
      clients: [
        { ...device, client_id: "ctl", token_endpoint_auth_method: "none" },
        ...["script", "other"].map((id) => ({ ...device, client_id: id, client_secret: `secret-${id}` }))
      ],
      jwks: { keys: [{ ...this.signingKey.export({ format: "jwk" }), kid: "first" }] },
      cookies: { keys: [randomUUID()] },
      claims: {
        openid: ["sub", "groups", "_claim_names"],
        profile: ["preferred_username"],
        email: ["email", "email_verified"]
      },
      conformIdTokenClaims: false,
      // The provider would not send a back-channel logout to a loopback address.
      fetch: (url: string, { body, headers, method }: Required<RequestInit>) => fetch(url, { body, headers, method }),
      findAccount: (_: unknown, accountId: string) => {
        const claims = this.claimsOf(accountId)
        return claims &&
          {
            accountId,
            claims: (use: string) =>
              hasBareIdTokens && use === "id_token"
                ? { sub: accountId }
                : { ...claims.id, ...use === "userinfo" && claims.userInfo }
          }
      },
      extraTokenClaims: (_: unknown, token: { accountId: string }) => this.claimsOf(token.accountId)?.access,
      loadExistingGrant: async ({ oidc: { client, session } }) => {
        const known = await this.provider.Grant.find(session.grantIdFor(client.clientId))
        if (known !== undefined) return known
        const grant = new this.provider.Grant({ accountId: session.accountId, clientId: client.clientId })
        grant.addOIDCScope(scope)
        grant.addResourceScope(resource, scope)
        await grant.save()
        return grant
      },
      rotateRefreshToken: true,
      renderError: (context: { body: string }, error: unknown) => void (context.body = JSON.stringify(error)),
      ttl: {
        ...Object.fromEntries(
          ["DeviceCode", "Grant", "IdToken", "Interaction", "RefreshToken", "Session"].map((name) => [name, 3_600])
        ),
        AccessToken: () => this.accessTokenSeconds
      },
      features: {
        devInteractions: { enabled: false },
        backchannelLogout: { enabled: true },
        revocation: { enabled: true, allowedPolicy: () => true },
        deviceFlow: {
          enabled: true,
          userCodeInputSource: show((form) => form + button(form, "Continue")),
          userCodeConfirmSource: show((form) => form + button(form, "Continue")),
          successSource: show(() => "The device is logged in.")
        },
        rpInitiatedLogout: {
          enabled: hasEndSession,
          logoutSource: show((form) => form + button(form, "Sign out")),
          postLogoutSuccessSource: show(() => "You are signed out.")
        },
        resourceIndicators: {
          enabled: !hasOpaqueAccessTokens,
          defaultResource: () => resource,
          useGrantedResource: () => true,
          getResourceServerInfo: () => ({ scope, audience: "emqttd", accessTokenFormat: "jwt" })
        }
      }
    }
  }
}

type Stored = Record<string, unknown>

/** The adapter of the library shares its memory between providers, and has no clients that a test can change. */
const memoryAdapter = () => {
  const models = new Map<string, Map<string, Stored>>()
  return (model: string) => {
    const all = models.get(model) ?? new Map<string, Stored>()
    models.set(model, all)
    const findBy = (key: string) => async (value: string) => [...all.values()].find((one) => one[key] === value)
    return {
      upsert: async (id: string, payload: Stored) => void all.set(id, payload),
      find: async (id: string) => all.get(id),
      findByUid: findBy("uid"),
      findByUserCode: findBy("userCode"),
      consume: async (id: string) => void Object.assign(all.get(id) ?? {}, { consumed: Date.now() / 1_000 }),
      destroy: async (id: string) => void all.delete(id),
      revokeByGrantId: async (grantId: string) => {
        for (const [id, one] of all) if (one["grantId"] === grantId) all.delete(id)
      }
    }
  }
}
