// Reads the files of a TLS listener.
// If a file cannot be read, the error names its setting and the reason. No byte of a key appears in a logged text.
import { Clock, Data, Effect } from "effect"
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { rotationsIn, withRotations } from "../../access/certificates/rotations.ts"
import { certificatesIn, chainOf, isSelfSigned } from "../../base/platform/certificateChain.ts"
import { decodeKey, decodePem } from "../../base/platform/decodePem.ts"
import { pemBlocks, privateKeyIn } from "../../base/platform/pem.ts"
import type { CertificatePair, TlsCertificates } from "../../base/platform/TlsContext.ts"
import { errorCode, errorMessage, tryOr, unreadableReason } from "../../base/std/errors.ts"
import { uploadsFolder } from "../../config/guard/filesFolder.ts"
import { encryptedListeners } from "../../config/httpListeners.ts"
import { usesAcme } from "../../config/sections/acme.ts"
import { sniEntry } from "../../config/sections/listener.ts"
import type { ListenerSettings, Settings } from "../../config/Settings.ts"
import { readRenewed, renewedCertificate, renewedNamesIn, servedCertificate } from "./renewedCertificates.ts"

export class FileUnreadable extends Data.TaggedError("FileUnreadable")<{ readonly message: string }> {}

/** Reads only the files that `openssl rehash` has named, as OpenSSL does. So a stray file is no CA. */
const casIn = (directory: string): Buffer => {
  const files = readdirSync(directory).filter((name) => /^[0-9a-f]{8}\.\d+$/.test(name)).sort()
    .map((name) => join(directory, name)).filter((file) => existsSync(file))
  if (files.length === 0) throw new Error("the directory has no hashed certificate. Run: openssl rehash DIRECTORY")
  return Buffer.concat(files.flatMap((file) => [readFileSync(file), Buffer.from("\n")]))
}

const read = Effect.fnUntraced(function* (setting: string, file: string): Effect.fn.Return<string, FileUnreadable> {
  const bytes = yield* Effect.try({
    try: () => setting === "ca" && statSync(file).isDirectory() ? casIn(file) : readFileSync(file),
    catch: (error) =>
      new FileUnreadable({ message: `${setting} ${file}: ${unreadableReason(errorCode(error), errorMessage(error))}` })
  })
  return yield* Effect.mapError(
    Effect.fromResult(setting.startsWith("key") ? decodeKey(bytes) : decodePem(bytes)),
    ({ line, message }) => new FileUnreadable({ message: `${setting} ${file}:${line}: ${message}` })
  )
})

const optional = (setting: string, file: string) => file === "" ? Effect.succeed(undefined) : read(setting, file)

/** The settings have validated the form of the text. */
const namedPair = (text: string) => {
  const [, serverName = "", certificate = "", key = ""] = sniEntry.exec(text) ?? []
  return { serverName: serverName.trim(), certificate, key }
}

/** A listener needs these settings to find the certificates that the broker has ordered or renewed. */
export type RenewalSettings = Pick<Settings, "acme" | "node">

/** TLS cannot start without a pair. No client gets this one. */
const standIn = Effect.promise(async () => {
  const { makeCa, makeCertificate } = await import("./certificates/makeCertificate.ts")
  return makeCertificate(makeCa(Date.now()), ["invalid"], Date.now())
})

/**
 * Adds the intermediates in `ca` to a certificate that has none, as Mosquitto and EMQX do. A damaged file stays as it
 * is, because TlsContext.ts reports it.
 */
const withIntermediates = (certificate: string, ca: string | undefined, now: number): string =>
  tryOr(() => {
    const [own, ...others] = ca === undefined ? [] : certificatesIn(certificate)
    if (own === undefined || others.length > 0) return certificate
    const found = chainOf(own, certificatesIn(ca), now).certificates.slice(1).filter((one) => !isSelfSigned(one))
    return certificate + found.join("")
  }, certificate)

/** `isMissing` is true while a listener waits for its first certificate from ACME. */
export const readCertificates = Effect.fnUntraced(
  function* (settings: ListenerSettings, { acme, node }: RenewalSettings) {
    const renewed = readRenewed(uploadsFolder(node))
    const now = yield* Clock.currentTimeMillis
    const named = yield* optional("ca", settings.ca)
    const ca = named && withRotations(rotationsIn(renewed), named)
    const readPair = Effect.fnUntraced(function* (files: CertificatePair, of: string) {
      const configured = yield* read(`certificate${of}`, files.certificate)
      const key = yield* read(`key${of}`, files.key)
      return {
        certificate: renewedCertificate(renewed, configured, now)?.text ?? withIntermediates(configured, ca, now),
        key
      }
    })
    const isFromAcme = usesAcme(settings, acme)
    const ordered = isFromAcme ? servedCertificate(renewed, { acme, node }, now)?.text : undefined
    const isMissing = isFromAcme && ordered === undefined
    const { certificate, key } = ordered === undefined
      ? isMissing ? yield* standIn : yield* readPair(settings, "")
      : { certificate: pemBlocks(ordered, "CERTIFICATE").join("\n"), key: privateKeyIn(ordered) ?? "" }
    const names: Array<TlsCertificates["names"][number]> = []
    for (const { serverName, ...files } of settings.sniCertificates.map(namedPair)) {
      names.push({ serverName, ...yield* readPair(files, ` of ${serverName}`) })
    }
    const crl = yield* optional("crl", settings.crl)
    return { certificate, key, names, ca, crl, isFromAcme, isMissing }
  }
)

/** The certificates that the settings of all listeners name. Leaves out files that cannot be read. */
export const configuredCertificates = Effect.fnUntraced(function* (settings: Settings) {
  const files = encryptedListeners(settings)
    .flatMap(([, one]) => [one, ...one.sniCertificates.map(namedPair)].map(({ certificate }) => certificate))
  const [found] = yield* Effect.partition(
    new Set(files),
    (file) => Effect.map(read("certificate", file), (text) => ({ file, text }))
  )
  return found
})

/**
 * A text that changes whenever one of the files was written or replaced. It is cheap enough to compute every few
 * seconds.
 */
export const versionOf = (settings: ListenerSettings, { node }: RenewalSettings): string => {
  const { ca, certificate, crl, key, sniCertificates } = settings
  const pairs = sniCertificates.map(namedPair).flatMap((pair) => [pair.certificate, pair.key])
  // The choice among renewed certificates depends on the clock, so the text has the hour too.
  const renewed = renewedNamesIn(uploadsFolder(node))
  return [certificate, key, ca, crl, ...pairs].filter((file) => file !== "").map((file) => {
    const found = statSync(file, { throwIfNoEntry: false })
    return found === undefined ? "none" : `${found.ino} ${found.size} ${found.mtimeMs}`
  }).concat(renewed, renewed.length === 0 ? [] : new Date().toISOString().slice(0, 13)).join("|")
}
