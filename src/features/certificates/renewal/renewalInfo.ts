// Asks the CA when a certificate should be renewed: ACME Renewal Information (ARI, RFC 9773). A window in the past is
// the CA's way to report a revocation.
import { Effect, Schema } from "effect"
import { createHash } from "node:crypto"
import { extensionOf, partsOf, signedFields } from "../../../base/platform/der.ts"
import { derOf, pemBlocks } from "../../../base/platform/pem.ts"
import type { Issued } from "../../../broker/listener/renewedCertificates.ts"
import type { Settings } from "../../../config/Settings.ts"
import { expect, openServer, retryAfter, step, unexpected } from "./AcmeServer.ts"

const RenewalInfo = Schema.Struct({
  suggestedWindow: Schema.Struct({ start: Schema.String, end: Schema.String }),
  explanationURL: Schema.optionalKey(Schema.NullOr(Schema.String))
})

const keyIdentifierTag = 0x80

/** The id of section 4.1. Returns undefined if the certificate does not name the key of its issuer. */
export const renewalIdOf = (pem: string): string | undefined => {
  const der = derOf(pemBlocks(pem, "CERTIFICATE")[0] ?? "")
  const key = partsOf(der, extensionOf(der, "authorityKeyIdentifier")).find(({ tag }) => tag === keyIdentifierTag)
  return key &&
    [key, signedFields(der)[0] ?? key].map(({ content, end }) => der.toString("base64url", content, end)).join(".")
}

/**
 * A random point in the window. The digest of the key is the random number, so all nodes choose the same point, also
 * after a restart. The alerts for expiry begin with the last quarter of the lifetime, so the point lies before that.
 */
const pointIn = (start: number, end: number, { at, from, text }: Issued): number => {
  const random = createHash("sha256").update(text).digest().readUInt32BE() / 2 ** 32
  return Math.min(start + random * (end - start), from + 0.74 * (at - from))
}

/** Returns undefined if the CA has no ARI. `askAgainMillis` is undefined if the CA names no time. */
export const askRenewalInfo = Effect.fnUntraced(function* (settings: Settings, certificate: Issued) {
  const { directory: { renewalInfo }, server } = yield* openServer(settings)
  const id = renewalIdOf(certificate.text)
  if (renewalInfo === undefined || id === undefined) return undefined
  return yield* step(async () => {
    const reply = await server.request(`${renewalInfo.replace(/\/$/, "")}/${id}`, () => ({ method: "GET" }))
    const { explanationURL, suggestedWindow } = expect(RenewalInfo, reply)
    const [start, end] = [Date.parse(suggestedWindow.start), Date.parse(suggestedWindow.end)]
    if (!(start < end)) throw unexpected(reply.url, "has no valid window")
    return {
      renewsAt: pointIn(start, end, certificate),
      explanation: explanationURL?.slice(0, 200),
      askAgainMillis: retryAfter(reply) || undefined
    }
  })
}, Effect.scoped)
