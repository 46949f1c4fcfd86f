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
  const { "emqttd-token": token, "set-cookie": cookies } = response.headers
  return { status: response.statusCode, text: await text(response), cookie: cookies?.[0], token }
}

export const tryLogin = (url: string, name: unknown, password: unknown) =>
  send("POST", `${url}/login`, {}, { name, password })

/** Returns the headers that the page sends. `next` gets the first request after the login. */
export const logIn = async (url: string, name: string, given = password, next = url) => {
  const { cookie = "", text: refusal, token = "" } = await tryLogin(url, name, given)
  const headers = { cookie: cookie.split(";")[0] ?? "", origin: next, "emqttd-token": token }
  const login = await send("GET", `${next}/dashboard/login`, headers)
  assert.deepStrictEqual([login.status, JSON.parse(login.text).token], [200, token], refusal)
  return headers
}

export const statusAt = async (url: string, { cookie, "emqttd-token": token }) =>
  (await send("GET", `${url}/api/v1/status`, { cookie, "emqttd-token": token })).status
