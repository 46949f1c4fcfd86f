// The cookie of a browser that is logged in, and the CSRF token that belongs to it. A cookie alone changes nothing,
// because browsers add it to the requests of other pages too. A change needs the Origin of the broker, and the token.
// Only the broker's own pages can read the token.
import { createHash, createHmac } from "node:crypto"
import type { LoginHolder, Logins } from "../access/accounts/Logins.ts"
import { hashOf } from "../access/keys/LoginLinks.ts"
import { isOwnPage } from "./pageGuard.ts"
import { errorResponse } from "./responses.ts"
import type { SiteRequest } from "./SiteRequest.ts"

export const tokenHeader = "emqttd-token"

/** Browsers send a cookie to all ports of a machine, so each address of a broker has its own cookie name. */
const cookieNameOf = (host: string): string => `emqttd_${createHash("sha256").update(host).digest("hex").slice(0, 8)}`

/** Limits the work for one request. */
const maxCookies = 8

type Header = (name: string) => string | null | undefined

export interface CookieLogin {
  readonly secret: string
  readonly holder: LoginHolder
}

/** Returns the valid logins in the cookies of a request. Those from other ports of the machine come last. */
export const loginsInCookies = (logins: Logins, header: Header): ReadonlyArray<CookieLogin> => {
  const cookies = [...(header("cookie") ?? "").matchAll(/(?:^|;) *(emqttd_\w{8})=([\w-]{43})(?= *(?:;|$))/g)]
  if (cookies.length === 0) return []
  const own = cookieNameOf(header("host") ?? "")
  const sorted = [...cookies.filter(([, name]) => name === own), ...cookies.filter(([, name]) => name !== own)]
  return sorted.slice(0, maxCookies).flatMap(([, , secret = ""]) => {
    const holder = logins.holderOf(secret)
    return holder === undefined ? [] : [{ secret, holder }]
  })
}

export const loginsOf = (logins: Logins, { headers }: Request): ReadonlyArray<CookieLogin> =>
  loginsInCookies(logins, (name) => headers.get(name))

export const tokenOf = (secret: string): string => createHmac("sha256", secret).update("token").digest("hex")

/** Returns undefined if the cookie with this secret counts for the request. */
export const refuseCookie = (secret: string, request: Request): Response | undefined => {
  const { headers, method } = request
  const origin = headers.get("origin")
  const isReading = (method === "GET" || method === "HEAD") && !headers.has("upgrade")
  // A page cannot add headers to a WebSocket, so the page offers the token as its last subprotocol.
  const token = headers.get(tokenHeader) ?? headers.get("sec-websocket-protocol")?.split(",").at(-1)?.trim() ?? ""
  const isOwn = origin === null ? isReading : isOwnPage(origin, request)
  return isOwn && (isReading || hashOf(token) === hashOf(tokenOf(secret)))
    ? undefined
    : errorResponse(403, "Forbidden", "The login of a browser only counts for the dashboard. Programs need an API key.")
}

/**
 * Returns the header Set-Cookie. A lifetime of 0 removes the cookie. It names no path, so the browser uses the
 * parent path of /login. That works with any proxy prefix.
 */
export const cookieHeader = (secret: string, lifeMillis: number, { remote, request }: SiteRequest): string =>
  [
    `${cookieNameOf(request.headers.get("host") ?? "")}=${secret}`,
    `Max-Age=${lifeMillis / 1_000}`,
    "HttpOnly",
    "SameSite=Strict",
    ...(remote.isEncrypted || request.headers.get("x-forwarded-proto") === "https" ? ["Secure"] : [])
  ].join("; ")
