// Protects the HTTP listener from web pages of other sites: CORS, and a guard against CSRF and DNS rebinding. A page
// can make a browser send requests to this machine, with passwords that the browser remembers. Browsers say which page
// sends a request (Origin); other programs do not. A page of another site changes and reads nothing, unless
// `http.origins` names its site.
import { isIP } from "node:net"
import type { Settings } from "../../config/Settings.ts"
import { errorResponse } from "./responses.ts"

export type PageRules = Pick<Settings["http"], "hosts" | "origins">

/**
 * Returns the response to a preflight request, or to a page that may not send this request. `onRefused` gets the reason,
 * because a browser does not show it.
 */
export const refusePage = (
  request: Request,
  rules: PageRules,
  onRefused?: (reason: string) => void
): Response | undefined => {
  const refuse = (reason: string): Response => {
    onRefused?.(reason)
    return forbidden(reason)
  }
  const origin = request.headers.get("origin")
  if (origin === null) {
    return embeds(request) ? refuse("Pages of other sites may not embed responses of the API.") : undefined
  }
  if (isOwnPage(origin, request)) {
    // A page with an https origin has shown the certificate of its host. Any other host name may come from DNS
    // rebinding.
    if (origin.toLowerCase().startsWith("https:") || isKnownHost(request, rules)) return undefined
    return refuse("Browsers may not use the API by this host name. The setting http.hosts lists the names for them.")
  }
  if (!isAllowed(origin, rules)) {
    return refuse("Pages of this origin may not use the API. The setting http.origins lists those that may.")
  }
  // The browser asks first, without credentials.
  const { headers, method } = request
  if (method !== "OPTIONS" || !headers.has("access-control-request-method")) return undefined
  return withOrigin(
    request,
    new Response(null, {
      status: 204,
      headers: {
        "access-control-allow-methods": "GET, POST, PUT, PATCH, DELETE",
        "access-control-allow-headers": headers.get("access-control-request-headers") ?? "authorization, content-type",
        "access-control-max-age": "600",
        // Browsers ask this before a page of the internet reaches a machine in a local network.
        ...(headers.has("access-control-request-private-network")
          ? { "access-control-allow-private-network": "true" }
          : {})
      }
    }),
    rules
  )
}

/**
 * A proxy names its person in every request of their browser, also in one that a page of another site has caused. So
 * only the broker's own page may use that login, whatever `http.origins` says. Returns the refusal for other requests.
 */
export const refuseAmbientLogin = (request: Request, rules: PageRules): Response | undefined => {
  const { headers } = request
  const [origin, site] = [headers.get("origin"), headers.get("sec-fetch-site")]
  // A page can add the proxy's headers itself after DNS rebinding. It cannot add Sec-Fetch-Site, which browsers send
  // only over HTTPS and to localhost.
  if (site === null && !isKnownHost(request, rules) && origin?.startsWith("https:") !== true) {
    return forbidden("A login by proxy does not count under this host name. The setting http.hosts lists the names.")
  }
  // The host of a page may be the same although somebody has injected it into plain HTTP.
  const isDowngraded = /^https\b/i.test(headers.get("x-forwarded-proto") ?? "") && origin?.startsWith("http:") === true
  const isOwn = origin === null
    ? isReading(request)
    : isOwnPage(origin, request) && !isDowngraded && (site ?? "same-origin") === "same-origin"
  return isOwn ? undefined : forbidden("A login by proxy only counts for the dashboard. Programs need an API key.")
}

export const isReading = ({ headers, method }: Request): boolean =>
  (method === "GET" || method === "HEAD") && !headers.has("upgrade")

/** Adds the headers with which a browser lets the page read the response. */
export const withOrigin = (request: Request, response: Response, rules: PageRules): Response => {
  if (rules.origins.length === 0) return response
  // The headers of a response that came from another node cannot be changed.
  const headers = new Headers(response.headers)
  // Caches must not give the response for one page to another one.
  headers.append("vary", "origin")
  const origin = request.headers.get("origin")
  if (origin !== null && !isOwnPage(origin, request) && isAllowed(origin, rules)) {
    headers.set("access-control-allow-origin", origin)
    headers.set("access-control-expose-headers", "retry-after")
  }
  return new Response(response.body, { status: response.status, headers })
}

const forbidden = (message: string): Response => errorResponse(403, "Forbidden", message)

/**
 * True for an image, a script or a similar part of a page of another site. Browsers send no origin with them, but they
 * send remembered passwords.
 */
const embeds = ({ headers }: Request): boolean =>
  headers.get("sec-fetch-mode") === "no-cors" && /^(?:cross|same)-site$/.test(headers.get("sec-fetch-site") ?? "")

/**
 * False if a page of another site may have given its own name to this machine's address (DNS rebinding). Responses
 * without credentials need this check.
 */
export const isKnownHost = (request: Request, { hosts }: PageRules): boolean => {
  if (hosts.includes("*")) return true
  const host = hostOf(request.headers.get("host") ?? "")
  return host === "" || isIP(host) !== 0 || host === "localhost" || host.endsWith(".localhost") || hosts.includes(host)
}

export const hostOf = (header: string): string => {
  const inBrackets = /^\[([^\]]*)\]/.exec(header)?.[1]
  return (inBrackets ?? header.replace(/:\d*$/, "")).toLowerCase()
}

/** True for a page of this broker, whatever its address is. */
export const isOwnPage = (origin: string, request: Request): boolean => {
  const host = (request.headers.get("host") ?? "").toLowerCase()
  return host !== "" && /^https?:\/\/(.*)$/i.exec(origin)?.[1]?.toLowerCase() === host
}

const isAllowed = (origin: string, { origins }: PageRules): boolean =>
  origins.some((one) => one === "*" || one.toLowerCase() === origin.toLowerCase())
