// Makes a CA, and certificates for servers that it signs (RFC 5280). `emqttd init` and the API use it. The
// runtime makes the keys and signatures: ECDSA on the curve P-256, which small devices support too.
// The certificates have all extensions that strict clients demand, such as Python from 3.13 on.
import { createHash, createPrivateKey, generateKeyPairSync, randomBytes, sign, X509Certificate } from "node:crypto"
import { isIP } from "node:net"
import { signedFields } from "../../platform/der.ts"
import { derOf } from "../../platform/pem.ts"
import * as der from "./writeDer.ts"

/** Both texts are in the format PEM. */
export interface CertifiedKey {
  readonly certificate: string
  readonly key: string
}

const caTitle = "emqttd authority"

const dayMillis = 86_400_000
const caDays = 20 * 365
/** Apple's systems reject the certificate of a server if it is valid for more than 825 days. */
const serverDays = 820

const identifiers = {
  commonName: "2.5.4.3",
  subjectKey: "2.5.29.14",
  keyUsage: "2.5.29.15",
  alternativeNames: "2.5.29.17",
  basicConstraints: "2.5.29.19",
  authorityKey: "2.5.29.35",
  extendedKeyUsage: "2.5.29.37",
  serverAuthentication: "1.3.6.1.5.5.7.3.1",
  ecdsaWithSha256: "1.2.840.10045.4.3.2"
} as const

const identifier = (name: keyof typeof identifiers): Buffer => der.objectIdentifier(identifiers[name])

/** The subject or the issuer of a certificate. Name and public key are in DER. */
interface Party {
  readonly name: Uint8Array
  readonly publicKey: Uint8Array
  readonly key: string
}

const newParty = (commonName: string): Party => {
  const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" })
  return {
    name: der.sequence(der.setOf(der.sequence(identifier("commonName"), der.utf8String(commonName)))),
    publicKey: publicKey.export({ type: "spki", format: "der" }),
    key: privateKey.export({ type: "pkcs8", format: "pem" }).toString()
  }
}

const partyOf = ({ certificate, key }: CertifiedKey): Party => {
  const bytes = derOf(certificate)
  const [name, publicKey] = signedFields(bytes).slice(4).map(({ end, start }) => bytes.subarray(start, end))
  if (name === undefined || publicKey === undefined) throw new Error("The certificate of the CA is damaged.")
  return { name, publicKey, key }
}

const keyIdentifier = ({ publicKey }: Party): Buffer => createHash("sha256").update(publicKey).digest().subarray(0, 20)

const extension = (name: keyof typeof identifiers, value: Buffer): Buffer =>
  der.sequence(identifier(name), der.octetString(value))

const criticalExtension = (name: keyof typeof identifiers, value: Buffer): Buffer =>
  der.sequence(identifier(name), der.booleanTrue, der.octetString(value))

interface Content {
  readonly subject: Party
  readonly issuer: Party
  readonly now: number
  readonly days: number
  readonly extensions: ReadonlyArray<Buffer>
}

const certify = ({ days, extensions, issuer, now, subject }: Content): CertifiedKey => {
  const algorithm = der.sequence(identifier("ecdsaWithSha256"))
  const version3 = der.element(0xa0, der.integer(Uint8Array.of(2)))
  const serialNumber = der.integer(Uint8Array.of(1, ...randomBytes(16)))
  // The clock of a client may be behind.
  const validity = der.sequence(der.time(now - dayMillis), der.time(now + days * dayMillis))
  const allExtensions = der.sequence(
    ...extensions,
    extension("subjectKey", der.octetString(keyIdentifier(subject))),
    extension("authorityKey", der.sequence(der.element(0x80, keyIdentifier(issuer))))
  )
  const signed = der.sequence(
    version3,
    serialNumber,
    algorithm,
    issuer.name,
    validity,
    subject.name,
    subject.publicKey,
    der.element(0xa3, allExtensions)
  )
  const whole = der.sequence(signed, algorithm, der.bitString(sign("sha256", signed, issuer.key)))
  const lines = whole.toString("base64").replace(/.{1,64}/g, "$&\n")
  return { certificate: `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`, key: subject.key }
}

/** `now` is in ms since 1970. The name has a random part, so a client can trust the CAs of several brokers. */
export const makeCa = (now: number): CertifiedKey => {
  const ca = newParty(`${caTitle} ${randomBytes(4).toString("hex")}`)
  const signsNoCas = der.sequence(der.booleanTrue, der.integer(Uint8Array.of(0)))
  const signsCertificatesAndLists = der.bitString(Uint8Array.of(0b0000_0110), 1)
  return certify({
    subject: ca,
    issuer: ca,
    now,
    days: caDays,
    extensions: [
      criticalExtension("basicConstraints", signsNoCas),
      criticalExtension("keyUsage", signsCertificatesAndLists)
    ]
  })
}

/** True for the result of `makeCa`. Other CAs may need other kinds of signatures. */
export const isOwnCa = (pair: CertifiedKey): boolean => {
  const [certificate, key] = [new X509Certificate(pair.certificate), createPrivateKey(pair.key)]
  return certificate.ca && key.asymmetricKeyType === "ec" && certificate.checkPrivateKey(key) &&
    certificate.subject?.startsWith(`CN=${caTitle} `) === true
}

const ipv6Bytes = (address: string): Buffer => {
  // A URL writes every address as groups of hexadecimal digits.
  const [head = [], tail = []] = new URL(`http://[${address}]`).hostname.slice(1, -1).split("::")
    .map((half) => half.split(":").filter((group) => group !== ""))
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill("0"), ...tail]
  return Buffer.from(groups.map((group) => group.padStart(4, "0")).join(""), "hex")
}

const alternativeName = (host: string): Buffer =>
  isIP(host) === 0
    ? der.element(0x82, Buffer.from(host))
    : der.element(0x87, isIP(host) === 4 ? Uint8Array.from(host.split("."), Number) : ipv6Bytes(host))

/** `ca` comes from `makeCa`, and `hosts` from hostNames.ts. */
export const makeCertificate = (ca: CertifiedKey, hosts: ReadonlyArray<string>, now: number): CertifiedKey => {
  const signsHandshakes = der.bitString(Uint8Array.of(0b1000_0000), 7)
  return certify({
    // A common name has at most 64 characters. Clients read the alternative names.
    subject: newParty(hosts.find((host) => host.length <= 64) ?? "emqttd"),
    issuer: partyOf(ca),
    now,
    days: serverDays,
    extensions: [
      criticalExtension("basicConstraints", der.sequence()),
      criticalExtension("keyUsage", signsHandshakes),
      extension("extendedKeyUsage", der.sequence(identifier("serverAuthentication"))),
      extension("alternativeNames", der.sequence(...hosts.map(alternativeName)))
    ]
  })
}
