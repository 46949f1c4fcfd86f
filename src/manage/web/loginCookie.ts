// The cookie of a browser that is logged in, and the CSRF token that belongs to it. A cookie alone gives no access,
// because browsers send it to every port of the host, and add it to the requests of other pages. Each request needs the
// token too, and a change also needs the Origin of the broker.
// Invariant: only the response to a login reveals the token. The page keeps it in the storage of its origin.
import { createHash } from "node:crypto"
import { isTokenOf, type LoginHolder, type Logins } from "../../access/accounts/Logins.ts"
import { isOwnPage, isReading } from "./pageGuard.ts"
import { errorResponse } from "./responses.ts"
import type { SiteRequest } from "./SiteRequest.ts"

export const tokenHeader = "emqttd-token"

/** Browsers send a cookie to all ports of a machine, so each address of a broker has its own cookie name. */
const cookieNameOf = (host: string): string => `emqttd_${createHash("sha256").update(host).digest("hex").slice(-8)}`

/** Over HTTP, a browser cannot replace a Secure cookie. So that one has another name. */
const securePrefix = "__Secure-"

/** Limits the work for one request. */
const maxCookies = 8

const cookiePattern = /(?:^|;) *((?:__Secure-)?emqttd_\w{8})=([\w-]{43})(?= *(?:;|$))/g

type Header = (name: string) => string | null | undefined

export interface CookieLogin {
  readonly secret: string
  readonly holder: LoginHolder
  /** False for the cookie of another port. */
  readonly isOwn: boolean
}

/** Returns the values of the login cookies of a request. Those from other ports of the machine come last. */
export const secretsInCookies = (header: Header): ReadonlyArray<Omit<CookieLogin, "holder">> => {
  const cookies = [...(header("cookie") ?? "").matchAll(cookiePattern)]
  if (cookies.length === 0) return []
  const own = cookieNameOf(header("host") ?? "")
  const rankOf = ([, name]: RegExpExecArray): number => [own, securePrefix + own].indexOf(name ?? "")
  return cookies.toSorted((one, other) => rankOf(other) - rankOf(one)).slice(0, maxCookies)
    .map((cookie) => ({ secret: cookie[2] ?? "", isOwn: rankOf(cookie) >= 0 }))
}

/** Returns the valid logins, in the same order. */
export const loginsInCookies = (logins: Logins, header: Header): ReadonlyArray<CookieLogin> =>
  secretsInCookies(header).flatMap((cookie) => {
    const holder = logins.holderOf(cookie.secret)
    return holder === undefined ? [] : [{ ...cookie, holder }]
  })

export const loginsOf = (logins: Logins, { headers }: Request): ReadonlyArray<CookieLogin> =>
  loginsInCookies(logins, (name) => headers.get(name))

export const hasTokenOf = (secret: string, { headers }: Request): boolean => {
  // A page cannot add headers to a WebSocket, so the page offers the token as its last subprotocol.
  const token = headers.get(tokenHeader) ?? headers.get("sec-websocket-protocol")?.split(",").at(-1)?.trim() ?? ""
  return isTokenOf(secret, token)
}

/** Limits the work for a body that strangers send. */
const maxFormBytes = 256

/**
 * The page downloads a file by a form that posts the token (dashboard/state/download.ts). Returns the GET request that
 * the form stands for. Any other request is returned as it is.
 */
export const unwrapDownload = async (request: Request): Promise<Request> => {
  const { pathname, searchParams } = new URL(request.url)
  const path = searchParams.get("path") ?? ""
  if (pathname !== "/dashboard/download" || request.method !== "POST" || !path.startsWith("api/v1/")) return request
  const form = new TextDecoder().decode((await request.arrayBuffer()).slice(0, maxFormBytes))
  const headers = new Headers(request.headers)
  for (const name of ["content-length", "content-type", "transfer-encoding"]) headers.delete(name)
  headers.set(tokenHeader, /^token=([\w-]+)$/.exec(form)?.[1] ?? "none")
  return new Request(`http://localhost/${path}`, { headers, signal: request.signal })
}

/** Returns undefined if the cookie with this secret counts for the request. */
export const refuseCookie = (secret: string, request: Request): Response | undefined => {
  const origin = request.headers.get("origin")
  const isOwn = origin === null ? isReading(request) : isOwnPage(origin, request)
  return isOwn && hasTokenOf(secret, request)
    ? undefined
    : errorResponse(403, "Forbidden", "The login of a browser only counts for the dashboard. Programs need an API key.")
}

/**
 * Returns the header Set-Cookie. A lifetime of 0 removes the cookie. It names no path, so the browser uses the
 * parent path of /login. That works with any proxy prefix.
 */
export const cookieHeader = (secret: string, lifeMillis: number, { remote, request }: SiteRequest): string => {
  const isSecure = remote.isEncrypted || /^https\b/i.test(request.headers.get("x-forwarded-proto") ?? "")
  return [
    `${isSecure ? securePrefix : ""}${cookieNameOf(request.headers.get("host") ?? "")}=${secret}`,
    `Max-Age=${lifeMillis / 1_000}`,
    "HttpOnly",
    "SameSite=Strict",
    ...(isSecure ? ["Secure"] : [])
  ].join("; ")
}
