// Converts a file with certificates, keys or CRLs to PEM, so that all other code knows one format. It reads DER,
// PKCS #7 and PKCS #12, and names the formats that it cannot read. The runtime does all decryption.
// Each command loads it, so it imports neither Effect nor node:tls and node:crypto. No error quotes the file.
import { InputError } from "../std/InputError.ts"
import { type Element, elementAt, elementsIn, partsOf, signedFields } from "./der.ts"
import { derOf, pemBlocks } from "./pem.ts"

/** The file needs a passphrase, or another one. */
export class Locked extends InputError {}

const orUpload = `Upload it with "emqttd ctl files add FILE", which asks for the passphrase, or convert it:`

const lockedKey = (isDer: boolean) =>
  new Locked(`a key with a passphrase. ${orUpload} openssl pkey ${isDer ? "-inform der " : ""}-in FILE -out NEW`)

const fromPkcs12Command = "openssl pkcs12 -legacy -nodes -in FILE -out NEW"

const request = new InputError(
  "a certificate signing request (CSR), not a certificate. Send it to your CA, and use the certificate that you get"
)

const javaKeyStore = new InputError(
  "a Java key store. For its key, convert it to PKCS #12: " +
    "keytool -importkeystore -srckeystore FILE -destkeystore NEW -deststoretype pkcs12 " +
    "(for its CAs alone: keytool -list -rfc -keystore FILE > NEW)"
)

const damagedDer = new InputError("binary data like DER, but cut or damaged, or neither a certificate, key nor CRL")

const restricted = new InputError(
  "a TRUSTED CERTIFICATE that is not trusted for TLS. To use it anyway: openssl x509 -in FILE -out NEW"
)

const sshKey = new InputError(
  "a key for SSH. Convert a copy of it: ssh-keygen -p -N '' -m pkcs8 -f FILE"
)

const [integer, bitString, octetString, objectId, sequence, first] = [0x02, 0x03, 0x04, 0x06, 0x30, 0xa0]
const [utcTime, generalizedTime] = [0x17, 0x18]

const armor = (label: string, base64: string): string =>
  `-----BEGIN ${label}-----\n${base64.replace(/.{1,64}/g, "$&\n")}-----END ${label}-----`

const bytesOf = (der: Buffer, { end, start }: Element): Buffer => der.subarray(start, end)

const topParts = (der: Buffer): ReadonlyArray<Element> => partsOf(der, elementAt(der, 0, der.length))

/** The PEM label of a DER structure, from the types of its parts. */
const labelOf = (der: Buffer): string | undefined => {
  const tags = topParts(der).map(({ tag }) => tag)
  const begins = (...wanted: ReadonlyArray<number>) => wanted.every((tag, at) => tags[at] === tag)
  if (begins(sequence, sequence, bitString)) {
    const fields = signedFields(der)
    if (fields.some(({ tag }) => tag === utcTime || tag === generalizedTime)) return "X509 CRL"
    return fields.length < 6 ? "CERTIFICATE REQUEST" : "CERTIFICATE"
  }
  if (begins(integer, sequence, octetString)) return "PRIVATE KEY"
  if (begins(integer, octetString)) return "EC PRIVATE KEY"
  if (begins(integer, integer)) return tags.length === 2 ? "RSA PUBLIC KEY" : "RSA PRIVATE KEY"
  if (begins(sequence, bitString)) return "PUBLIC KEY"
  if (begins(sequence, octetString)) return "ENCRYPTED PRIVATE KEY"
  return begins(objectId, first) ? "PKCS7" : undefined
}

/** A container has its certificates in any order. TLS needs each one before its issuer. */
const inChainOrder = (certificates: ReadonlyArray<Buffer>): ReadonlyArray<string> => {
  const named = certificates.map((der) => {
    const [, , issuer, , subject] = signedFields(der).map((field) => der.toString("latin1", field.start, field.end))
    return { der, issuer, subject }
  })
  const issuers = new Map(named.map(({ issuer, subject }) => [subject, issuer]))
  const depthOf = ({ subject }: (typeof named)[number]): number => {
    const above = new Set([subject])
    for (const name of above) if (issuers.has(name)) above.add(issuers.get(name))
    return above.size
  }
  return named.toSorted((one, other) => depthOf(other) - depthOf(one))
    .map(({ der }) => armor("CERTIFICATE", der.toString("base64")))
}

/** The certificates and CRLs of a SignedData (RFC 5652 section 5.1). A .p7b file has no signature to verify. */
const fromPkcs7 = (der: Buffer): string | InputError => {
  const [, content] = topParts(der)
  const [signedData] = partsOf(der, content)
  const fields = partsOf(der, signedData)
  const items = (wanted: number) =>
    fields.filter(({ tag }) => tag === wanted).flatMap((set) => partsOf(der, set)).map((one) => bytesOf(der, one))
  const lists = items(first + 1).map((list) => armor("X509 CRL", list.toString("base64")))
  return [...inChainOrder(items(first)), ...lists].join("\n") ||
    new InputError("PKCS #7 that cannot be read. Convert it: openssl pkcs7 -inform der -print_certs -in FILE -out NEW")
}

interface Pkcs12Content {
  readonly key?: unknown
  readonly cert?: unknown
  readonly ca?: unknown
}

/** node:tls reads PKCS #12, but has no interface for its content. Bun and Deno each have their own; Node.js has none. */
const fromPkcs12 = (pfx: Buffer, passphrase: string | undefined): string | InputError => {
  try {
    const { context } = process.getBuiltinModule("node:tls").createSecureContext({ pfx, passphrase: passphrase ?? "" })
    const { ca, cert, key }: Pkcs12Content = context.constructor.parsePkcs12?.(pfx, passphrase) ?? context
    if (typeof key !== "string" || typeof cert !== "string") {
      return new InputError(`PKCS #12, which this runtime cannot read. Convert it: ${fromPkcs12Command}`)
    }
    const others = pemBlocks([ca].flat().join("\n"), "CERTIFICATE").map(derOf)
    return `${[cert.trim(), ...inChainOrder(others), key.trim()].join("\n")}\n`
  } catch {
    // The errors of the runtimes have no code, so a wrong passphrase looks like a missing key.
    return new Locked(
      passphrase === undefined
        ? `PKCS #12 with a passphrase, or without a key. ${orUpload} ${fromPkcs12Command}`
        : `PKCS #12 with another passphrase, or without a key. If it has none, convert it: ${fromPkcs12Command}`
    )
  }
}

/** Version 3 and a sequence. Java and Firefox write it with an indefinite length, which `elementAt` takes as 0. */
const isPkcs12 = (bytes: Buffer): boolean => {
  const { content } = elementAt(bytes, 0, Infinity) ?? { content: 0 }
  return bytes.toString("hex", content, content + 4) === "02010330"
}

const fromDer = (bytes: Buffer, passphrase: string | undefined): string | InputError => {
  if (isPkcs12(bytes)) return fromPkcs12(bytes, passphrase)
  if (bytes.toString("hex", 0, 3) === "308006") return fromPkcs7(bytes)
  const blocks: Array<string> = []
  // `cat` joins files, and a download may add a line end.
  for (let rest = bytes; rest.some((byte) => byte > 0x20);) {
    const der = rest.subarray(0, elementAt(rest, 0, rest.length)?.end ?? 0)
    const label = labelOf(der)
    if (label === undefined) return damagedDer
    if (label === "ENCRYPTED PRIVATE KEY" && passphrase === undefined) return lockedKey(true)
    blocks.push(`${armor(label, der.toString("base64"))}\n`)
    rest = rest.subarray(der.length)
  }
  return textToPem(blocks.join(""), passphrase)
}

/** Returns undefined if the bytes may be text. */
export const binaryToPem = (given: Uint8Array, passphrase?: string): string | InputError | undefined => {
  const bytes = Buffer.from(given.buffer, given.byteOffset, given.length)
  if (["feedfeed", "cececece"].includes(bytes.toString("hex", 0, 4))) return javaKeyStore
  // A text may begin with "0" too. But no letter of UTF-8 begins with such a byte, and no text has these characters.
  const [tag, length = 0, next = 0] = bytes
  const isDer = tag === sequence && (length >= 0x80 ? length <= 0x84 : next === integer || bytes[4] === objectId)
  return isDer ? fromDer(bytes, passphrase) : undefined
}

/** The purposes serverAuth, clientAuth and anyExtendedKeyUsage. */
const tlsPurposes = new Set(["06082b06010505070301", "06082b06010505070302", "0604551d2500"])

/** OpenSSL appends the purposes for which it trusts and rejects a CA. A CA that is not for TLS must stay unused. */
const fromTrusted = (der: Buffer): string | undefined => {
  const [certificate, trust] = elementsIn(der, { content: 0, end: der.length })
  const lists = partsOf(der, trust)
  const hasTls = (list: Element) => partsOf(der, list).some((one) => tlsPurposes.has(bytesOf(der, one).toString("hex")))
  const isForTls = lists.every((list) => list.tag === sequence ? hasTls(list) : list.tag !== first || !hasTls(list))
  return certificate && isForTls ? armor("CERTIFICATE", bytesOf(der, certificate).toString("base64")) : undefined
}

/** Matches a block, but not one that is cut or has headers. */
const blockPattern = /-----BEGIN ([A-Z0-9 #]{1,30})-----([\s\w+/=\\]+)-----END \1-----/g

const lockedPattern =
  /-----BEGIN (?:ENCRYPTED PRIVATE KEY-----|[A-Z]+ PRIVATE KEY-----\s+Proc-Type: 4,ENCRYPTED)[^]*?(?:-----END [A-Z ]+-----|$)/

/** Repairs what copying does to a block: indentation, blanks or a literal \n for line ends. */
const repaired = (block: string, label: string, body: string): string => {
  const isIntact = /^\n.{1,76}\n/.test(body) && body.endsWith("\n") && !/[^\w+/=\n]|\n\n/.test(body)
  if (isIntact && !/^(?:TRUSTED |X509 CERT|PKCS|CMS)/.test(label)) return block
  const base64 = body.replace(/\s+|\\[rn]/g, "")
  if (label === "TRUSTED CERTIFICATE") return fromTrusted(Buffer.from(base64, "base64")) ?? block
  const content = /^(?:PKCS|CMS)/.test(label) ? fromPkcs7(Buffer.from(base64, "base64")) : undefined
  return typeof content === "string" ? content : armor(label.replace("X509 CERT", "CERT"), base64)
}

const unlocked = (text: string, passphrase: string): string | InputError => {
  const { createPrivateKey } = process.getBuiltinModule("node:crypto")
  try {
    return text.replace(
      lockedPattern,
      (key) => createPrivateKey({ key, passphrase }).export({ type: "pkcs8", format: "pem" }).toString().trim()
    )
  } catch {
    return new Locked("a key with another passphrase. If it is right, convert the key: openssl pkey -in FILE -out NEW")
  }
}

/** Returns an error if the text has a key that needs a passphrase. */
export const lockedKeyIn = (text: string): Locked | undefined => lockedPattern.test(text) ? lockedKey(false) : undefined

/** A text without any PEM block stays as it is, because the caller knows better what it lacks. */
export const textToPem = (given: string, passphrase?: string): string | InputError => {
  // Some consoles show a certificate without its first and last line.
  if (/^\s*M[A-I]/.test(given) && !/[^\s\w+/=]/.test(given)) {
    return binaryToPem(Buffer.from(given, "base64"), passphrase) ?? given
  }
  const text = given.replace(blockPattern, (block, label: string, body: string, at: number) => {
    const [before = "\n", after = "\n"] = [given[at - 1], given[at + block.length]]
    return `${before === "\n" ? "" : "\n"}${repaired(block, label, body)}${after === "\n" ? "" : "\n"}`
  })
  if (passphrase !== undefined && lockedPattern.test(text)) return unlocked(text, passphrase)
  if (/-----BEGIN (?:CERTIFICATE|X509 CRL|(?:RSA |EC )?(?:PUBLIC|PRIVATE) KEY)-----(?!\s+Proc)/.test(text)) return text
  if (text.includes("CERTIFICATE REQUEST-----")) return request
  if (text.includes("BEGIN TRUSTED CERTIFICATE")) return restricted
  if (text.includes("BEGIN OPENSSH PRIVATE KEY")) return sshKey
  return lockedKeyIn(text) ?? text
}
