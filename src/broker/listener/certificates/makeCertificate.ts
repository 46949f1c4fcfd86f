// Makes CAs, their revocation lists, and the certificates of servers and clients (RFC 5280). The
// runtime makes the keys and signatures: ECDSA on the curve P-256, or RSA for devices that know nothing else.
// The certificates have all extensions that strict clients demand, such as Python from 3.13 on.
import { Effect } from "effect"
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPair,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate
} from "node:crypto"
import { isIP } from "node:net"
import { caTitles, type Side } from "../../../access/certificates/rotations.ts"
import { buildDate } from "../../../base/otp/SteadyClock.ts"
import { extensionOf, partsOf, signedFields } from "../../../base/platform/der.ts"
import { tenantQualifier } from "../../../base/platform/peerName.ts"
import { derOf, pemBlocks } from "../../../base/platform/pem.ts"
import type { KeyType } from "../../../config/sections/acme.ts"
import { newSerial } from "./newSerial.ts"
import * as der from "./writeDer.ts"

/** Both texts are in the format PEM. */
export interface CertifiedKey {
  readonly certificate: string
  readonly key: string
}

const dayMillis = 86_400_000
/** The clock of a client may be behind, so each certificate and list begins this much earlier. */
export const backdatedMillis = dayMillis
const caDays = 20 * 365
/** Apple's systems reject the certificate of a server if it is valid for more than 825 days. */
const serverDays = 820

const identifiers = {
  commonName: "2.5.4.3",
  organization: "2.5.4.10",
  qualifier: "2.5.4.46",
  subjectKey: "2.5.29.14",
  keyUsage: "2.5.29.15",
  alternativeNames: "2.5.29.17",
  basicConstraints: "2.5.29.19",
  crlNumber: "2.5.29.20",
  authorityKey: "2.5.29.35",
  extendedKeyUsage: "2.5.29.37",
  serverAuthentication: "1.3.6.1.5.5.7.3.1",
  clientAuthentication: "1.3.6.1.5.5.7.3.2",
  rsaWithSha256: "1.2.840.113549.1.1.11",
  ecdsaWithSha256: "1.2.840.10045.4.3.2"
} as const

const identifier = (name: keyof typeof identifiers): Buffer => der.objectIdentifier(identifiers[name])

/** The subject or the issuer of a certificate. Name and public key are in DER. */
interface Party {
  readonly name: Uint8Array
  readonly publicKey: Uint8Array
}

const pemOf = (key: KeyObject): string => key.export({ type: "pkcs8", format: "pem" }).toString()

const newEcdsaKey = (): string => pemOf(generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey)

/** An RSA key takes up to a second, so another thread makes it. Small devices have no room for more than 2048 bits. */
export const newKey = (type: KeyType): Effect.Effect<string> =>
  type === "ecdsa" ? Effect.sync(newEcdsaKey) : Effect.callback((resume) => {
    generateKeyPair("rsa", { modulusLength: 2048 }, (error, _, key) => {
      resume(error ? Effect.die(error) : Effect.succeed(pemOf(key)))
    })
  })

export const keyTypeOf = (key: string): KeyType => createPrivateKey(key).asymmetricKeyType === "rsa" ? "rsa" : "ecdsa"

const attribute = (type: keyof typeof identifiers, value: Buffer): Buffer =>
  der.setOf(der.sequence(identifier(type), value))

const printableString = 0x13

/** The certificate itself names the tenant, so also a node that lacks its record cannot take it for the operator's. */
const tenantAttributes = ({ generation, name }: NonNullable<ClientRequest["tenant"]>): ReadonlyArray<Buffer> => [
  attribute("organization", der.utf8String(name)),
  attribute("qualifier", der.element(printableString, Buffer.from(`${tenantQualifier}${generation}`)))
]

const newParty = (commonName: string, key: string, before: ReadonlyArray<Buffer> = []): Party => ({
  name: der.sequence(...before, attribute("commonName", der.utf8String(commonName))),
  publicKey: createPublicKey(createPrivateKey(key)).export({ type: "spki", format: "der" })
})

const partyOf = (certificate: string): Party => {
  const bytes = derOf(certificate)
  const [name, publicKey] = signedFields(bytes).slice(4).map(({ end, start }) => bytes.subarray(start, end))
  if (name === undefined || publicKey === undefined) throw new Error("The certificate is damaged.")
  return { name, publicKey }
}

const keyIdentifier = ({ publicKey }: Party): Buffer => createHash("sha256").update(publicKey).digest().subarray(0, 20)

const extension = (name: keyof typeof identifiers, value: Buffer): Buffer =>
  der.sequence(identifier(name), der.octetString(value))

const criticalExtension = (name: keyof typeof identifiers, value: Buffer): Buffer =>
  der.sequence(identifier(name), der.booleanTrue, der.octetString(value))

interface Content {
  readonly subject: Party
  readonly issuer: Party
  readonly issuerKey: string
  readonly now: number
  readonly days: number
  readonly extensions: ReadonlyArray<Buffer>
  readonly serial?: string | undefined
}

const extensionsTag = 0xa3

const algorithmOf = (key: string): Buffer =>
  keyTypeOf(key) === "rsa"
    ? der.sequence(identifier("rsaWithSha256"), der.nullValue)
    : der.sequence(identifier("ecdsaWithSha256"))

const signedPem = (label: string, signed: Buffer, key: string): string => {
  const whole = der.sequence(signed, algorithmOf(key), der.bitString(sign("sha256", signed, key)))
  const lines = whole.toString("base64").replace(/.{1,64}/g, "$&\n")
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`
}

const authorityKey = (issuer: Party): Buffer =>
  extension("authorityKey", der.sequence(der.element(0x80, keyIdentifier(issuer))))

const certify = ({ days, extensions, issuer, issuerKey, now, serial = newSerial(), subject }: Content): string => {
  const version3 = der.element(0xa0, der.integer(Uint8Array.of(2)))
  const validity = der.sequence(der.time(now - backdatedMillis), der.time(now + days * dayMillis))
  const allExtensions = der.sequence(
    ...extensions,
    extension("subjectKey", der.octetString(keyIdentifier(subject))),
    authorityKey(issuer)
  )
  const signed = der.sequence(
    version3,
    der.integer(Buffer.from(serial, "hex")),
    algorithmOf(issuerKey),
    issuer.name,
    validity,
    subject.name,
    subject.publicKey,
    der.element(extensionsTag, allExtensions)
  )
  return signedPem("CERTIFICATE", signed, issuerKey)
}

/** `serial` is in hexadecimal digits, and `at` in ms since 1970. */
export const revokedEntry = (serial: string, at: number): Buffer =>
  der.sequence(der.integer(Buffer.from(serial, "hex")), der.time(at))

/** `entries` come from `revokedEntry`. The number of the list follows from the time, so it grows on all nodes. */
export const makeCrl = (ca: CertifiedKey, entries: ReadonlyArray<Buffer>, now: number, nextUpdate: number): string => {
  const issuer = partyOf(ca.certificate)
  const number = der.integer(Buffer.from(`01${now.toString(16).padStart(12, "0")}`, "hex"))
  const signed = der.sequence(
    der.integer(Uint8Array.of(1)),
    algorithmOf(ca.key),
    issuer.name,
    der.time(now - backdatedMillis),
    der.time(nextUpdate),
    ...entries.length === 0 ? [] : [der.sequence(Buffer.concat(entries))],
    der.element(0xa0, der.sequence(authorityKey(issuer), extension("crlNumber", number)))
  )
  return signedPem("X509 CRL", signed, ca.key)
}

/**
 * `now` is in ms since 1970. The name has a random part, so a client can trust the CAs of several brokers.
 * Clients keep a CA, so it must outlast a wrong clock. It is valid from the date of the build at the latest.
 */
export const makeCa = (now: number, key = newEcdsaKey(), side: Side = "server"): CertifiedKey => {
  const ca = newParty(`${caTitles[side]} ${randomBytes(4).toString("hex")}`, key)
  const signsNoCas = der.sequence(der.booleanTrue, der.integer(Uint8Array.of(0)))
  const signsCertificatesAndLists = der.bitString(Uint8Array.of(0b0000_0110), 1)
  const certificate = certify({
    subject: ca,
    issuer: ca,
    issuerKey: key,
    now: Math.min(now, buildDate),
    days: caDays + Math.abs(now - buildDate) / dayMillis,
    extensions: [
      criticalExtension("basicConstraints", signsNoCas),
      criticalExtension("keyUsage", signsCertificatesAndLists)
    ]
  })
  return { certificate, key }
}

const ipv6Bytes = (address: string): Buffer => {
  // A URL writes every address as groups of hexadecimal digits.
  const [head = [], tail = []] = new URL(`http://[${address}]`).hostname.slice(1, -1).split("::")
    .map((half) => half.split(":").filter((group) => group !== ""))
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill("0"), ...tail]
  return Buffer.from(groups.map((group) => group.padStart(4, "0")).join(""), "hex")
}

const dnsTag = 0x82
const addressTag = 0x87

const dnsName = (host: string): Buffer => der.element(dnsTag, Buffer.from(host))

const alternativeName = (host: string): Buffer =>
  isIP(host) === 0
    ? dnsName(host)
    : der.element(addressTag, isIP(host) === 4 ? Uint8Array.from(host.split("."), Number) : ipv6Bytes(host))

/**
 * mbedTLS 2 compares an address only with DNS names, so each address is there in both forms. These DNS names come
 * last, because some clients stop at the first name that they find invalid.
 */
const alternativeNames = (hosts: ReadonlyArray<string>): Buffer => {
  const names = [...hosts.map(alternativeName), ...hosts.map(dnsName)]
  return der.sequence(...new Map(names.map((name) => [name.toString("hex"), name])).values())
}

const addressText = (bytes: Buffer): string =>
  bytes.length === 4
    ? bytes.join(".")
    : new URL(`http://[${bytes.toString("hex").replace(/.{4}(?!$)/g, "$&:")}]`).hostname.slice(1, -1)

const hostsIn = (certificate: string): ReadonlyArray<string> => {
  const bytes = derOf(certificate)
  return partsOf(bytes, extensionOf(bytes, "subjectAltName")).flatMap(({ content, end, tag }) => {
    const value = bytes.subarray(content, end)
    return tag === dnsTag ? value.toString() : tag === addressTag ? addressText(value) : []
  })
}

const leafExtensions = ({ publicKey }: Party, purpose: "serverAuthentication" | "clientAuthentication") => {
  const signsHandshakes = der.bitString(Uint8Array.of(0b1000_0000), 7)
  const alsoEncryptsKeys = der.bitString(Uint8Array.of(0b1010_0000), 5)
  const isRsa =
    createPublicKey({ key: Buffer.from(publicKey), format: "der", type: "spki" }).asymmetricKeyType === "rsa"
  return [
    criticalExtension("basicConstraints", der.sequence()),
    criticalExtension("keyUsage", isRsa ? alsoEncryptsKeys : signsHandshakes),
    extension("extendedKeyUsage", der.sequence(identifier(purpose)))
  ]
}

const certifyServer = (ca: CertifiedKey, subject: Party, hosts: ReadonlyArray<string>, now: number): string =>
  certify({
    subject,
    issuer: partyOf(ca.certificate),
    issuerKey: ca.key,
    now,
    days: serverDays,
    extensions: [
      ...leafExtensions(subject, "serverAuthentication"),
      extension("alternativeNames", alternativeNames(hosts))
    ]
  })

/** `ca` comes from `makeCa`, and `hosts` from hostNames.ts. */
export const makeCertificate = (
  ca: CertifiedKey,
  hosts: ReadonlyArray<string>,
  now: number,
  key = newEcdsaKey()
): CertifiedKey => {
  // A common name has at most 64 characters. Clients read the alternative names.
  const subject = newParty(hosts.find((host) => host.length <= 64) ?? "emqttd", key)
  return { certificate: certifyServer(ca, subject, hosts, now), key }
}

/** Certifies the public key, the subject and the hosts of a server's certificate again. So its key file stays. */
export const renewCertificate = (ca: CertifiedKey, certificatePem: string, now: number): string => {
  const [certificate = ""] = pemBlocks(certificatePem, "CERTIFICATE")
  return certifyServer(ca, partyOf(certificate), hostsIn(certificate), now)
}

export interface ClientRequest {
  readonly name: string
  readonly key: string
  readonly days: number
  readonly now: number
  readonly serial?: string | undefined
  readonly tenant?: { readonly name: string; readonly generation: number } | undefined
}

/** The certificate ends with its CA at the latest. */
export const makeClientCertificate = (
  ca: CertifiedKey,
  { days, key, name, now, serial, tenant }: ClientRequest
): string => {
  const subject = newParty(name, key, tenant && tenantAttributes(tenant))
  return certify({
    subject,
    issuer: partyOf(ca.certificate),
    issuerKey: ca.key,
    now,
    serial,
    days: Math.min(days, (Date.parse(new X509Certificate(ca.certificate).validTo) - now) / dayMillis),
    extensions: leafExtensions(subject, "clientAuthentication")
  })
}
