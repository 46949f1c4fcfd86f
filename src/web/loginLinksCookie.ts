// The cookie of a browser that is logged in, and the CSRF token that belongs to it. A cookie alone changes nothing,
// because browsers add it to the requests of other pages too. A change needs the Origin of the broker, and the token.
// Only the broker's own pages can read the token.
import { createHmac } from "node:crypto"
import { hashOf, type LoginLinks, sessionHours } from "../access/keys/LoginLinks.ts"
import { isOwnPage } from "./pageGuard.ts"
import { errorResponse } from "./responses.ts"
import type { SiteRequest } from "./SiteRequest.ts"

export const tokenHeader = "emqttd-token"

/** Returns the secret in the cookie of this broker. */
export const cookieOf = (links: LoginLinks, request: Request): string | undefined =>
  secretInCookies(links, request.headers.get("cookie") ?? "")

export const secretInCookies = (links: LoginLinks, header: string): string | undefined => {
  for (const pair of header.split(";")) {
    const [name = "", value = ""] = pair.trim().split("=")
    if (name === links.cookieName) return value
  }
  return undefined
}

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
 * Returns the header Set-Cookie. An undefined secret removes the cookie. It names no path, so the browser uses the
 * parent path of /login. That works with any proxy prefix.
 */
export const cookieHeader = (links: LoginLinks, secret: string | undefined, { remote, request }: SiteRequest): string =>
  [
    `${links.cookieName}=${secret ?? ""}`,
    `Max-Age=${secret === undefined ? 0 : sessionHours * 3_600}`,
    "HttpOnly",
    "SameSite=Strict",
    ...(remote.isEncrypted || request.headers.get("x-forwarded-proto") === "https" ? ["Secure"] : [])
  ].join("; ")
