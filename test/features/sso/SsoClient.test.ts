// The client against imitated providers: how it sends its secret, its errors, and when it asks for consent.
import { Redacted } from "effect"
import { createServer } from "node:http"
import { once } from "node:events"
import { text } from "node:stream/consumers"
import { expect, it, onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { ssoClientOf } from "../../../src/features/sso/ssoClientOf.ts"
import { discoverProvider, needsConsentForOfflineAccess } from "../../../src/features/sso/SsoClient.ts"

it.each(["client_secret_post", "client_secret_basic"])("an error has no client secret with %s", async (method) => {
  const secret = "Zq7 the~secret/+"
  const server = createServer(async (request, response) => {
    response.setHeader("content-type", "application/json")
    if (request.method === "GET") {
      const endpoints = { authorization_endpoint: issuer, token_endpoint: issuer }
      return response.end(JSON.stringify({ issuer, ...endpoints, token_endpoint_auth_methods_supported: [method] }))
    }
    const basic = request.headers.authorization?.slice("Basic ".length)
    const sent = basic ? `${basic} ${atob(basic).split(":")[1]}` : /client_secret=([^&]*)/.exec(await text(request))[1]
    response.writeHead(400).end(JSON.stringify({ error: "invalid_client", error_description: `<${secret} ${sent}>` }))
  }).listen(0, "127.0.0.1")
  onTestFinished(() => void server.close())
  await once(server, "listening")
  const issuer = `http://127.0.0.1:${server.address().port}`
  const settings = { ...defaultSettings.sso, issuer, clientId: "dashboard", clientSecret: Redacted.make(secret) }
  const client = await discoverProvider(settings, undefined)
  expect((await client.refresh({ sub: "ann" }, "refresh-token")).message).toMatch(/invalid_client: <[* ]+>/)
})

/** It offers both methods, and holds the client to one, as Authelia does. */
const startStrictProvider = async (registered: string, secret = "right") => {
  const methods: Array<string> = []
  const server = createServer(async (request, response) => {
    const respond = (status: number, body: object) =>
      response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body))
    if (request.method === "GET") {
      const endpoints = { authorization_endpoint: issuer, token_endpoint: issuer, revocation_endpoint: issuer }
      const token_endpoint_auth_methods_supported = ["client_secret_basic", "client_secret_post"]
      return respond(200, { issuer, ...endpoints, token_endpoint_auth_methods_supported })
    }
    const [form, basic] = [new URLSearchParams(await text(request)), request.headers.authorization?.slice(6)]
    methods.push(basic ? "basic" : "post")
    const given = basic ? atob(basic).split(":")[1] : form.get("client_secret")
    if (methods.at(-1) !== registered || given !== "right") return respond(401, { error: "invalid_client" })
    if (form.get("refresh_token") === "revoked") return respond(400, { error: "invalid_grant" })
    respond(200, { token_type: "Bearer", access_token: "opaque", refresh_token: "next" })
  }).listen(0, "127.0.0.1")
  onTestFinished(() => void server.close())
  await once(server, "listening")
  const issuer = `http://127.0.0.1:${server.address().port}`
  const sso = { ...defaultSettings.sso, issuer, clientId: "dashboard", clientSecret: Redacted.make(secret) }
  const clock = { at: 0, now: () => clock.at }
  const client = ssoClientOf({ currentSettings: { ...defaultSettings, sso }, scheduler: { clock } })
  const refresh = async (token = "valid") => (await client()).refresh({ sub: "ann" }, token)
  return { client, clock, methods, refresh }
}

it.each([
  ["post", ["post", "post", "post"]],
  ["basic", ["post", "basic", "basic", "basic"]]
])("a client that is registered for %s finds its method, and keeps it over a new discovery", async (method, sent) => {
  const { client, clock, methods, refresh } = await startStrictProvider(method)
  expect((await refresh()).tokens.refreshToken).toBe("next")
  clock.at += 3_600_000
  expect((await refresh()).tokens.refreshToken).toBe("next")
  expect(await (await client()).revoke({ refreshToken: "next" })).toBeUndefined()
  expect(methods).toEqual(sent)
})

it("requests that run at the same time each fall back", async () => {
  const { refresh } = await startStrictProvider("basic")
  const all = await Promise.all([refresh(), refresh(), refresh()])
  expect(all.map(({ tokens }) => tokens.refreshToken)).toEqual(["next", "next", "next"])
})

it("blames the secret only if both methods are refused", async () => {
  const [wrong, right] = [await startStrictProvider("basic", "wrong"), await startStrictProvider("basic")]
  expect(await wrong.refresh()).toMatchObject({ kind: "broken", message: expect.stringContaining("sso.client_secret") })
  expect(await right.refresh("revoked")).toMatchObject({ kind: "refused" })
})

it.each([
  [{ issuer: "https://auth.example.com" }, true],
  [{ issuer: "https://auth.example.com", prompt_values_supported: ["none", "login"] }, false],
  [{ issuer: "https://login.microsoftonline.com/1234/v2.0" }, false],
  [{ issuer: "https://fs.example.com/adfs", microsoft_multi_refresh_token: true }, false],
  [{ issuer: "https://acme.eu.auth0.com/" }, false]
])("offline access at %j needs consent: %s", (server, isNeeded) => {
  expect(needsConsentForOfflineAccess(server)).toBe(isNeeded)
})
