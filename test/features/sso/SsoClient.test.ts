// The errors of a provider that repeats the request.
import { Redacted } from "effect"
import { createServer } from "node:http"
import { once } from "node:events"
import { text } from "node:stream/consumers"
import { expect, it, onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { discoverProvider } from "../../../src/features/sso/SsoClient.ts"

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
