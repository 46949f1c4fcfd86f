// The cookie of a browser that has opened a one-time link. It makes its sender an administrator.
// Invariant: with a cookie alone, only a page of the broker itself changes something. Browsers add cookies to the
// requests of other pages too, so the Origin has to match.
import { nobodyKnown } from "../access/rules/Rule.ts"
import type { CallerFacts } from "../admin/Caller.ts"
import type { HttpPeer } from "../http/HttpServer.ts"
import { errorAnswer } from "./answers.ts"
import { type LoginLinks, sessionHours } from "./loginLinks.ts"
import { isOwnPage } from "./pageGuard.ts"

/** Returns the secret in the cookie of this broker. */
export const cookieOf = (links: LoginLinks, request: Request): string | undefined => {
  for (const pair of (request.headers.get("cookie") ?? "").split(";")) {
    const [name = "", value = ""] = pair.trim().split("=")
    if (name === links.cookieName) return value
  }
  return undefined
}

/** Returns undefined if the request has no valid cookie. */
export const callerWithCookie = (
  links: LoginLinks,
  request: Request,
  { address }: HttpPeer
): CallerFacts | Response | undefined => {
  const secret = cookieOf(links, request)
  if (secret === undefined || !links.hasSession(secret)) return undefined
  const origin = request.headers.get("origin")
  const isReading = request.method === "GET" || request.method === "HEAD"
  if (origin === null ? !isReading : !isOwnPage(origin, request)) {
    return errorAnswer(
      403,
      "Forbidden",
      "A login by link only counts for pages of the broker. Programs need an API key."
    )
  }
  return {
    name: "login link",
    role: "administrator",
    subject: { ...nobodyKnown("http:login-link"), address, superuser: true },
    mountpoint: ""
  }
}

/** Returns the header Set-Cookie. An undefined secret removes the cookie. */
export const cookieHeader = (
  links: LoginLinks,
  secret: string | undefined,
  { isEncrypted, prefix }: HttpPeer
): string =>
  [
    `${links.cookieName}=${secret ?? ""}`,
    `Max-Age=${secret === undefined ? 0 : sessionHours * 3_600}`,
    `Path=${prefix}/`,
    "HttpOnly",
    "SameSite=Strict",
    ...(isEncrypted ? ["Secure"] : [])
  ].join("; ")
