// Makes the certificate of a listener as uploads, which the store keeps and all nodes get. The API and `emqttd init` use
// it. The CA is one more upload, with its certificate and its key.
// An existing CA signs all later certificates, so clients do not have to trust another one.
import { Result } from "effect"
import { X509Certificate } from "node:crypto"
import { pemBlocks, privateKeyIn } from "../../platform/pem.ts"
import { readUpload, type Upload } from "../../access/uploads/Upload.ts"
import { ascending } from "../../std/collections.ts"
import { type CertifiedKey, isOwnCa, makeCa, makeCertificate } from "./makeCertificate.ts"

const caName = "emqttd-authority"

export const isCaName = (upload: string): boolean => upload.startsWith(`${caName}-`)

/** Both sides of a split may have made a CA. Then all nodes choose the same one. */
export const findCa = (uploads: ReadonlyArray<Upload>): CertifiedKey | undefined =>
  uploads.filter(({ name }) => isCaName(name))
    .toSorted((one, other) => ascending(one.name, other.name))
    .flatMap(({ text }) => {
      const [[certificate], key] = [pemBlocks(text, "CERTIFICATE"), privateKeyIn(text)]
      return certificate === undefined || key === undefined ? [] : [{ certificate: `${certificate}\n`, key }]
    })
    .find(isOwnCa)

const asUpload = (name: string, text: string): Upload => Result.getOrThrow(readUpload(name, Buffer.from(text)))

/** `stored` are the present uploads, `hosts` come from hostNames.ts, and `now` is in ms since 1970. */
export const issueCertificate = (stored: ReadonlyArray<Upload>, hosts: ReadonlyArray<string>, now: number) => {
  const existing = findCa(stored)
  const ca = existing ?? makeCa(now)
  const server = makeCertificate(ca, hosts, now)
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
