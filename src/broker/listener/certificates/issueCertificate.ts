// Issues the certificates of listeners and clients, for the API and `emqttd init`. That of a listener consists of
// uploads, which the store keeps and all nodes get. Each CA is one more upload, with its certificate and its key.
// An existing CA signs all later certificates of its key type, so clients do not have to trust another one. Each key
// type has its own CA, because a device that needs RSA may be unable to verify an ECDSA signature.
import { Effect, Result } from "effect"
import { X509Certificate } from "node:crypto"
import { isSignedBy, rotationsIn, type Side, withRotations } from "../../../access/certificates/rotations.ts"
import { caNames, readUpload, trustedName, type Upload } from "../../../access/uploads/Upload.ts"
import { buildDate } from "../../../base/otp/SteadyClock.ts"
import { pemBlocks } from "../../../base/platform/pem.ts"
import { ascending } from "../../../base/std/collections.ts"
import type { KeyType } from "../../../config/sections/acme.ts"
import { listCas, type ListedCa } from "./listCas.ts"
import {
  type CertifiedKey,
  type ClientRequest,
  keyTypeOf,
  makeCa,
  makeCertificate,
  makeClientCertificate,
  newKey
} from "./makeCertificate.ts"

type Signer = ListedCa & CertifiedKey

const hasKey = (ca: ListedCa): ca is Signer => ca.key !== undefined

const signerAmong = (cas: ReadonlyArray<ListedCa>, type: KeyType, side: Side): Signer | undefined =>
  cas.filter(hasKey).find((ca) => ca.side === side && ca.keyType === type && ca.state === "active")

/** The CA that signs the next certificate of this key type. */
export const findCa = (
  uploads: ReadonlyArray<Upload>,
  type: KeyType = "ecdsa",
  side: Side = "server"
): Signer | undefined => signerAmong(listCas(uploads), type, side)

/** An expired CA must not sign: nobody would accept the certificate. */
export const expiredCaError = (ca: ListedCa | undefined, now: number): string | undefined =>
  ca === undefined || now < Date.parse(ca.x509.validTo)
    ? undefined
    : `the CA for ${ca.side}s has expired on ${new Date(ca.x509.validTo).toISOString().slice(0, 10)}. ` +
      `If the system clock is right, replace it: emqttd ctl certificates ca rotate ${ca.side}`

/** The own CA whose signature the first certificate of the text has. */
export const caOf = (uploads: ReadonlyArray<Upload>, certificatePem: string): Signer | undefined =>
  listCas(uploads).filter(hasKey).find((ca) => ca.side === "server" && isSignedBy(ca, certificatePem))

/** The keys for `issueCertificate`. It uses that of the CA only if there is no CA of this type yet. */
export const newKeys = (type: KeyType) => Effect.all({ ca: newKey(type), server: newKey(type) }, { concurrency: 2 })

export const asUpload = (name: string, text: string): Upload => Result.getOrThrow(readUpload(name, Buffer.from(text)))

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
  const cas = listCas(all).filter(({ side }) => side === "client")
  const ca = signerAmong(cas, keyTypeOf(request.key), "client")
  if (ca === undefined) return undefined
  // A backup without secrets has lost the keys of the former CAs, but their clients must stay trusted.
  const former = stored.filter(({ name }) => name.startsWith(`${trustedName}-`)).map(({ text }) => text)
  const text = withRotations(rotationsIn(all), [...former, ...cas.map(({ certificate }) => certificate)].join(""))
  const trusted = asUpload(trustedName, [...new Set(pemBlocks(text, "CERTIFICATE"))].toSorted(ascending).join("\n"))
  return { uploads: [...added, trusted], trusted: trusted.name, certificate: makeClientCertificate(ca, request) }
}
