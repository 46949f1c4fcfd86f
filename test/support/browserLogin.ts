// Logs in with a password, and sends requests as the page does. Each request has a new connection.
import { type IncomingMessage, request } from "node:http"
import { text } from "node:stream/consumers"
import { assert } from "vitest"

export const password = "sécret: 12345"

/** fetch sends neither Cookie nor Origin as a caller wants them. */
export const begin = (method: string, url: string, headers = {}, body?: unknown) =>
  new Promise<IncomingMessage>((resolve, reject) =>
    request(url, { method, headers: { "content-type": "application/json", ...headers }, agent: false }, resolve)
      .on("error", reject).end(body === undefined ? undefined : JSON.stringify(body))
  )

export const send = async (...args: Parameters<typeof begin>) => {
  const response = await begin(...args)
  return { status: response.statusCode, text: await text(response), cookie: response.headers["set-cookie"]?.[0] }
}

export const tryLogin = (url: string, name: unknown, password: unknown) =>
  send("POST", `${url}/login`, {}, { name, password })

/** Returns the headers that the page sends. `next` gets the first request after the login. */
export const logIn = async (url: string, name: string, given = password, next = url) => {
  const cookie = (await tryLogin(url, name, given)).cookie?.split(";")[0] ?? ""
  const login = await send("GET", `${next}/dashboard/login`, { cookie })
  assert.strictEqual(login.status, 200)
  return { cookie, origin: next, "emqttd-token": JSON.parse(login.text).token }
}

export const statusAt = async (url: string, { cookie }) =>
  (await send("GET", `${url}/api/v1/status`, { cookie })).status
