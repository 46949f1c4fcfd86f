// The outside sources of logins for isolation.long.test.ts. Each tenant has a user at each of them. An intruder has a valid
// login of one source, but no grant for its victim.
import { assert, onTestFinished } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { connect } from "node:tls"
import { startProvider } from "../../access/authentication/provider.ts"
import { TestServer } from "../../access/http/TestServer.ts"
import { temporaryFolder } from "../../library/withBroker.ts"
import { freePort } from "../../support/freePort.ts"
import { basic } from "../../support/httpBroker.ts"
import { SmallPki } from "../../support/SmallPki.ts"
import { TestClient } from "../../support/TestClient.ts"
import { socketWire } from "../../support/Wire.ts"
import { as } from "./loginSupport.ts"
import type { Place } from "./Party.ts"

/** These have a password, so they can also use HTTP. */
export const passwordSources = ["token", "service"]
export const listenerSources = ["certificate", "plugin"]
export const intruders = ["partner", "lost claim", "lost field", "other CA", "lost group", "proxy"] as const

export const startSources = async (tenants: ReadonlyArray<string>) => {
  const [issuer, partner] = [await startProvider(), await startProvider()]
  const scope = Scope.makeUnsafe()
  const service = await Effect.runPromise(Scope.provide(TestServer.start(), scope))
  service.reply = ({ body }) => ({
    type: "application/json",
    body: JSON.stringify({ result: "allow", org: /^(.*)\//.exec(new URLSearchParams(body).get("username") ?? "")?.[1] })
  })
  const pki = new SmallPki(Object.fromEntries([
    ["server", {}],
    ...tenants.flatMap((by) => [
      [by, { isCa: true }],
      ...tenants.map((
        named
      ) => [`${by === named ? "own" : "forged"}-${named}`, { by, subject: `certificate/O=${named}` }])
    ])
  ]))
  onTestFinished(() => Effect.runPromise(Scope.close(scope, Exit.void)).then(() => pki.remove()))
  const plugins = temporaryFolder()
  writeFileSync(
    join(plugins, "tenant.mjs"),
    `export default { api: 1, hooks: { onConnect: (c) => c.listener === "placed" ? { tenant: c.userName } : undefined } }`
  )
  const [tlsPort, pluginPort] = [await freePort(), await freePort()]
  const tables = {
    authentication: { links: ["jwt", "users", "http"], takeover: "anyone" },
    authorization: { sources: [] },
    auth_jwt: { issuer: [issuer.issuer], audience: ["mqtt"], claim_tenant: "org" },
    "jwt_issuers.partner": { issuer: [partner.issuer], audience: ["mqtt"], claim_superuser: "root" },
    auth_http: { auth_req: service.url, tenant_field: "org" },
    plugins: { directory: plugins, time_limit: "20s" },
    tenants: { from_plugins: ["placed"] },
    "listeners.placed": { address: "127.0.0.1", port: pluginPort },
    "listeners.tls": {
      address: "127.0.0.1",
      port: tlsPort,
      certificate: pki.path("server.crt"),
      key: pki.path("server.key"),
      ca: pki.join("all.crt", ...tenants),
      client_certificate: "required",
      authentication: ["certificate"],
      certificate_tenant: "o",
      allowed_tenants: tenants.map((name) => `${name}=${name}`)
    },
    sso: {
      issuer: issuer.issuer,
      audience: "api",
      api_clients: ["script"],
      viewers: ["everybody"],
      tenant_viewers: tenants.map((name) => `${name}=${name}`)
    },
    http: { login_header: "Remote-User", login_proxies: ["127.0.0.1"], login_viewers: ["*"] }
  }
  const withCertificate = (name: string) => {
    const files = { cert: pki.text(name), key: pki.text(`${name}.key`) }
    const socket = connect({ host: "127.0.0.1", port: tlsPort, rejectUnauthorized: false, ...files })
    return TestClient.over((events) => socketWire(socket, events), 5)
  }
  const isRefused = async (client: TestClient, login: object, reasonCode: number) => {
    client.sendConnect({ clientId: "dev1", ...login })
    await client.receive("connack", { reasonCode })
  }
  const intrude = async ({ port, url }: Place, intruder: typeof intruders[number], victim: string) => {
    const statusOf = async (headers: Record<string, string>, path = "users/") => {
      const response = await fetch(`${url}/api/v1/${path}`, { headers })
      await response.body?.cancel()
      return response.status
    }
    const asPerson = async (...groups: ReadonlyArray<string>) =>
      statusOf({ authorization: `Bearer ${await issuer.token({ aud: "api", azp: "script", groups })}` })
    switch (intruder) {
      case "lost claim":
        return isRefused(await TestClient.open(port, 5), as("x", await issuer.token()), 0x86)
      case "lost field":
        return isRefused(await TestClient.open(port, 5), as("service"), 0x87)
      case "other CA":
        return isRefused(await withCertificate(`forged-${victim}`), {}, 0x87)
      case "lost group":
        return assert.deepStrictEqual([await asPerson("everybody", victim), await asPerson("everybody")], [200, 403])
      case "proxy":
        return assert.strictEqual(await statusOf({ "remote-user": "ann" }), 401)
      case "partner": {
        // The operator has a stored user of this name.
        const [token, topic] = [await partner.token({ sub: "ann", root: true }), `tenants/${victim}/a`]
        const client = await (await TestClient.open(port, 5)).connect({ clientId: "dev1", ...as("x", token) })
        client.send({ cmd: "publish", topic, payload: "partner", qos: 1, retain: true, dup: false, messageId: 1 })
        await client.receive("puback", { reasonCode: 0x87 })
        await client.disconnect()
        return assert.strictEqual(await statusOf(basic(`x:${token}`), `messages?topic=${topic}`), 403)
      }
    }
  }
  return {
    intrude,
    settings: Object.entries(tables).flatMap(([table, values]) =>
      Object.entries(values).map(([key, value]) => [`${table}.${key}`, value] as const)
    ),
    passwordsOf: async (org: string) => ({
      token: await issuer.token({ sub: "token", org }),
      service: "secret",
      plugin: await partner.token({ sub: org })
    }),
    open: ({ port }: Place, tenant: string, user: string) =>
      user === "certificate"
        ? withCertificate(`own-${tenant}`)
        : TestClient.open(user === "plugin" ? pluginPort : port, 5)
  }
}

export type Sources = Awaited<ReturnType<typeof startSources>>
