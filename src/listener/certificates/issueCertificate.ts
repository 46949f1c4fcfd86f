// Issues the certificates of listeners and clients, for the API and `emqttd init`. That of a listener consists of
// uploads, which the store keeps and all nodes get. Each CA is one more upload, with its certificate and its key.
// An existing CA signs all later certificates of its key type, so clients do not have to trust another one. Each key
// type has its own CA, because a device that needs RSA may be unable to verify an ECDSA signature.
import { Effect, Result } from "effect"
import { X509Certificate } from "node:crypto"
import type { KeyType } from "../../config/sections/acme.ts"
import { buildDate } from "../../otp/SteadyClock.ts"
import { pemBlocks, privateKeyIn } from "../../platform/pem.ts"
import { caNames, readUpload, type Upload } from "../../access/uploads/Upload.ts"
import { ascending } from "../../std/collections.ts"
import {
  type CertifiedKey,
  type ClientRequest,
  isOwnCa,
  keyTypeOf,
  makeCa,
  makeCertificate,
  makeClientCertificate,
  newKey,
  type Side
} from "./makeCertificate.ts"

/** This upload has the certificates of the CAs for clients, without their keys. Listeners name it in `ca`. */
const trustedName = "emqttd-client-ca"

/** Both sides of a split may have made a CA. All nodes get the same order. */
const casIn = (uploads: ReadonlyArray<Upload>, side: Side): ReadonlyArray<CertifiedKey> =>
  uploads.filter(({ name }) => name.startsWith(`${caNames[side]}-`))
    .toSorted((one, other) => ascending(one.name, other.name))
    .flatMap(({ text }) => {
      const [[certificate], key] = [pemBlocks(text, "CERTIFICATE"), privateKeyIn(text)]
      return certificate === undefined || key === undefined ? [] : [{ certificate: `${certificate}\n`, key }]
    })
    .filter((ca) => isOwnCa(ca, side))

/** The CA that signs the next certificate of this key type. */
export const findCa = (
  uploads: ReadonlyArray<Upload>,
  type: KeyType = "ecdsa",
  side: Side = "server"
): CertifiedKey | undefined => casIn(uploads, side).find(({ key }) => keyTypeOf(key) === type)

const hasSigned = (ca: CertifiedKey, certificatePem: string): boolean =>
  Result.getOrElse(
    Result.try(() => new X509Certificate(certificatePem).verify(new X509Certificate(ca.certificate).publicKey)),
    () => false
  )

/** The own CA whose signature the first certificate of the text has. */
export const caOf = (uploads: ReadonlyArray<Upload>, certificatePem: string): CertifiedKey | undefined => {
  const [certificate = ""] = pemBlocks(certificatePem, "CERTIFICATE")
  return casIn(uploads, "server").find((ca) => hasSigned(ca, certificate))
}

/** The keys for `issueCertificate`. It uses that of the CA only if there is no CA of this type yet. */
export const newKeys = (type: KeyType) => Effect.all({ ca: newKey(type), server: newKey(type) }, { concurrency: 2 })

const asUpload = (name: string, text: string): Upload => Result.getOrThrow(readUpload(name, Buffer.from(text)))

/** `stored` are the present uploads, `hosts` come from hostNames.ts, and `now` is in ms since 1970. */
export const issueCertificate = (
  stored: ReadonlyArray<Upload>,
  hosts: ReadonlyArray<string>,
  now: number,
  keys?: Effect.Success<ReturnType<typeof newKeys>>
) => {
  const existing = findCa(stored, keys && keyTypeOf(keys.server))
  // On a machine whose clock is not set, the date of the build is the best guess.
  const time = Math.max(now, buildDate)
  const ca = existing ?? makeCa(time, keys?.ca)
  const server = makeCertificate(ca, hosts, time, keys?.server)
  const [certificate, key] = [asUpload("server", server.certificate), asUpload("server-key", server.key)]
  const added = existing === undefined ? [asUpload(caNames.server, ca.certificate + ca.key)] : []
  return {
    /** The caller has to store these. */
    uploads: [...added, certificate, key],
    /** The values for the settings of a listener. */
    files: { certificate: certificate.name, key: key.name },
    /** The certificate that clients have to trust, in the format PEM. */
    ca: ca.certificate,
    expiresAt: Date.parse(new X509Certificate(server.certificate).validTo)
  }
}

/** `caKeys` are for the key types that had no CA. Returns undefined if the type of the client's key still has none. */
export const issueClientCertificate = (
  stored: ReadonlyArray<Upload>,
  request: ClientRequest & { readonly caKeys: ReadonlyArray<string> }
) => {
  const added = request.caKeys.filter((key) => findCa(stored, keyTypeOf(key), "client") === undefined)
    .map((key) => asUpload(caNames.client, makeCa(request.now, key, "client").certificate + key))
  const all = [...stored, ...added]
  const ca = findCa(all, keyTypeOf(request.key), "client")
  if (ca === undefined) return undefined
  // A backup without secrets has lost the former CAs, but their clients must stay trusted.
  const former = stored.filter(({ name }) => name.startsWith(`${trustedName}-`)).map(({ text }) => text)
  const texts = [...former, ...casIn(all, "client").map(({ certificate }) => certificate)]
  const blocks = new Set(texts.flatMap((text) => pemBlocks(text, "CERTIFICATE")))
  const trusted = asUpload(trustedName, [...blocks].toSorted(ascending).join("\n"))
  return { uploads: [...added, trusted], trusted: trusted.name, certificate: makeClientCertificate(ca, request) }
}
