// Makes CAs, certificates and CRLs with any dates, without a process. Their keys are ECDSA P-256.
import { generateKeyPairSync, type KeyObject, randomBytes, sign } from "node:crypto"
import * as der from "../../src/broker/listener/certificates/writeDer.ts"

export const day = 86_400_000

export interface Certified {
  readonly name: string
  readonly serial: Buffer
  readonly keys: { readonly privateKey: KeyObject; readonly publicKey: KeyObject }
  /** Both are PEM. */
  readonly cert: string
  readonly key: string
}

interface Terms {
  /** Without it, the certificate is self-signed. */
  readonly by?: Certified
  readonly isCa?: boolean
  readonly until?: number | undefined
  readonly keys?: Certified["keys"]
}

const algorithm = der.sequence(der.objectIdentifier("1.2.840.10045.4.3.2"))

const nameOf = (name: string) =>
  der.sequence(der.setOf(der.sequence(der.objectIdentifier("2.5.4.3"), der.utf8String(name))))

const extension = (id: string, value: Buffer) => der.sequence(der.objectIdentifier(id), der.octetString(value))

const signed = (label: string, content: Buffer, key: KeyObject): string => {
  const whole = der.sequence(content, algorithm, der.bitString(sign("sha256", content, key)))
  return `-----BEGIN ${label}-----\n${whole.toString("base64").replace(/.{1,64}/g, "$&\n")}-----END ${label}-----\n`
}

const newSerial = () => Buffer.concat([Uint8Array.of(1), randomBytes(15)])

/** A server may use the certificate for "localhost". */
export const certify = (name: string, { by, isCa = by === undefined, keys: given, until }: Terms = {}): Certified => {
  const keys = given ?? generateKeyPairSync("ec", { namedCurve: "P-256" })
  const serial = newSerial()
  const content = der.sequence(
    der.element(0xa0, der.integer(Uint8Array.of(2))),
    der.integer(serial),
    algorithm,
    nameOf(by?.name ?? name),
    der.sequence(der.time(Date.now() - day), der.time(until ?? Date.now() + 100 * day)),
    nameOf(name),
    keys.publicKey.export({ type: "spki", format: "der" }),
    der.element(
      0xa3,
      der.sequence(
        extension("2.5.29.19", isCa ? der.sequence(der.booleanTrue) : der.sequence()),
        extension("2.5.29.17", der.sequence(der.element(0x82, Buffer.from("localhost"))))
      )
    )
  )
  const cert = signed("CERTIFICATE", content, (by?.keys ?? keys).privateKey)
  return { name, serial, keys, cert, key: keys.privateKey.export({ type: "pkcs8", format: "pem" }).toString() }
}

interface ListTerms {
  readonly until?: number | undefined
  /** The number of further entries, with random serial numbers. */
  readonly others?: number
  readonly isDelta?: boolean
}

export const crlOf = (
  ca: Certified,
  revoked: ReadonlyArray<Pick<Certified, "serial">> = [],
  { isDelta = false, others = 0, until = Date.now() + 100 * day }: ListTerms = {}
): string => {
  const since = der.time(Date.now() - day)
  const serials = [...Array.from({ length: others }, newSerial), ...revoked.map(({ serial }) => serial)]
  const entries = Buffer.concat(serials.map((serial) => der.sequence(der.integer(serial), since)))
  const one = der.integer(Uint8Array.of(1))
  const content = der.sequence(
    one,
    algorithm,
    nameOf(ca.name),
    since,
    der.time(until),
    ...serials.length === 0 ? [] : [der.sequence(entries)],
    ...isDelta ? [der.element(0xa0, der.sequence(extension("2.5.29.27", one)))] : []
  )
  return signed("X509 CRL", content, ca.keys.privateKey)
}
