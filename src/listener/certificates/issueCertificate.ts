// Makes the certificate of a listener as uploads, which the store keeps and all nodes get. The API and `emqttd init` use
// it. The CA is one more upload, with its certificate and its key.
// An existing CA signs all later certificates of its key type, so clients do not have to trust another one. Each key
// type has its own CA, because a device that needs RSA may be unable to verify an ECDSA signature.
import { Effect, Result } from "effect"
import { X509Certificate } from "node:crypto"
import { pemBlocks, privateKeyIn } from "../../platform/pem.ts"
import { readUpload, type Upload } from "../../access/uploads/Upload.ts"
import { ascending } from "../../std/collections.ts"
import {
  type CertifiedKey,
  isOwnCa,
  type KeyType,
  keyTypeOf,
  makeCa,
  makeCertificate,
  newKey
} from "./makeCertificate.ts"

const caName = "emqttd-authority"

export const isCaName = (upload: string): boolean => upload.startsWith(`${caName}-`)

/** Both sides of a split may have made a CA. All nodes get the same order. */
const casIn = (uploads: ReadonlyArray<Upload>): ReadonlyArray<CertifiedKey> =>
  uploads.filter(({ name }) => isCaName(name))
    .toSorted((one, other) => ascending(one.name, other.name))
    .flatMap(({ text }) => {
      const [[certificate], key] = [pemBlocks(text, "CERTIFICATE"), privateKeyIn(text)]
      return certificate === undefined || key === undefined ? [] : [{ certificate: `${certificate}\n`, key }]
    })
    .filter(isOwnCa)

/** The CA that signs the next certificate of this key type. */
export const findCa = (uploads: ReadonlyArray<Upload>, type: KeyType = "ecdsa"): CertifiedKey | undefined =>
  casIn(uploads).find(({ key }) => keyTypeOf(key) === type)

const hasSigned = (ca: CertifiedKey, certificatePem: string): boolean =>
  Result.getOrElse(
    Result.try(() => new X509Certificate(certificatePem).verify(new X509Certificate(ca.certificate).publicKey)),
    () => false
  )

/** The own CA whose signature the first certificate of the text has. */
export const caOf = (uploads: ReadonlyArray<Upload>, certificatePem: string): CertifiedKey | undefined => {
  const [certificate = ""] = pemBlocks(certificatePem, "CERTIFICATE")
  return casIn(uploads).find((ca) => hasSigned(ca, certificate))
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
  const ca = existing ?? makeCa(now, keys?.ca)
  const server = makeCertificate(ca, hosts, now, keys?.server)
  const [certificate, key] = [asUpload("server", server.certificate), asUpload("server-key", server.key)]
  const added = existing === undefined ? [asUpload(caName, ca.certificate + ca.key)] : []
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
