// Computes the key thumbprint for the challenges of ACME, and runs the server for HTTP-01 (RFC 8555, section 8).
// The response to a challenge follows from its token and the account key. All nodes have that key, so they share no
// tokens. The response proves nothing for another account.
import { Effect, Scope } from "effect"
import { createHash, createPrivateKey } from "node:crypto"
import { HttpServer } from "../../../broker/http/HttpServer.ts"
import { bind } from "../../../broker/listener/bind.ts"
import { plainTransport } from "../../../broker/listener/transport.ts"
import { type AcmeSettings } from "../../../config/sections/acme.ts"
import { defaultListener } from "../../../config/Settings.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { defect as defectAlert } from "../../../metrics/generalAlerts.ts"

export class OrderFailed extends Error {
  /** The CA's type of the problem, such as "rateLimited", or a word of the broker. A metric has it as a label. */
  readonly code: string
  /** The CA's Retry-After. */
  readonly waitMillis: number

  constructor(code: string, message: string, waitMillis = 0) {
    super(message.slice(0, 600).replace(/[\p{Cc}\s]+/gu, " ").trim())
    this.code = code
    this.waitMillis = waitMillis
  }
}

export const isToken = (text: string): boolean => /^[\w-]{22,256}$/.test(text)

/** The members are in the order that a thumbprint needs (RFC 7638). */
export const publicJwk = (accountKey: string) => {
  const { crv = "", kty = "", x = "", y = "" } = createPrivateKey(accountKey).export({ format: "jwk" })
  return { crv, kty, x, y }
}

export const sha256 = (text: string): string => createHash("sha256").update(text).digest("base64url")

export const thumbprintOf = (accountKey: string): string => sha256(JSON.stringify(publicJwk(accountKey)))

const challengePath = "/.well-known/acme-challenge/"

const limits = {
  maxConnections: 100,
  maxRequests: 100,
  maxHeaderBytes: 8_192,
  maxBodyBytes: 1_024,
  maxBodyMemoryBytes: 1_024 * 1_024,
  requestMillis: 10_000,
  idleMillis: 5_000,
  sendMillis: 10_000,
  closeMillis: 2_000
}

/** Returns the scope whose end closes the port. */
export const serveChallenges = Effect.fnUntraced(function* (
  { httpAddress: address, httpPort: port }: AcmeSettings,
  { counters, currentSettings: settings, log }: Parts<"counters" | "currentSettings" | "log">,
  thumbprint: () => string | undefined
) {
  const respond = ({ method, url }: Request): Response => {
    const { pathname } = new URL(url)
    const token = pathname.startsWith(challengePath) ? pathname.slice(challengePath.length) : ""
    const ofAccount = (method === "GET" || method === "HEAD") && isToken(token) ? thumbprint() : undefined
    const headers = { "content-type": "text/plain", "x-content-type-options": "nosniff" }
    return ofAccount === undefined
      ? new Response("This port only serves the challenges of ACME.\n", { status: 404, headers })
      : new Response(`${token}.${ofAccount}`, { headers })
  }
  const server = new HttpServer({
    isEncrypted: false,
    handler: async (request) => respond(request),
    recognize: () => undefined,
    onRefused: () => counters.http_requests_refused_total++,
    onCrowded: () => counters.http_connections_crowded_out_total++,
    onDefect: (defect, path) =>
      log.error("HTTP request failed", { listener: "acme", path, defect: String(defect) }, defectAlert)
  }, { limits, prefix: "", trustForwardedFor: false, admits: () => true })
  const handlers = Object.assign(server, { onPrefaceFailed: () => {} })
  const listener = { ...defaultListener, name: "acme", address, port }
  const { boundScope } = yield* bind(plainTransport, handlers, listener, settings.node.worker > 0, log)
  yield* Scope.addFinalizer(boundScope, Effect.sync(() => server.closeAll()))
  return boundScope
})
