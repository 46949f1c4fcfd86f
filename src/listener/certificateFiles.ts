// Reads the files of a TLS listener.
// If a file cannot be read, the error names its setting and the reason. No byte of a key appears in a logged text.
import { Data, Effect } from "effect"
import { readFileSync, statSync } from "node:fs"
import { sniEntry } from "../config/sections/listener.ts"
import type { ListenerSettings } from "../config/Settings.ts"
import { decodePem } from "../platform/decodeText.ts"
import type { TlsCertificates } from "../platform/TlsContext.ts"
import { errorCode, unreadableReason } from "../std/errors.ts"

export class FileUnreadable extends Data.TaggedError("FileUnreadable")<{ readonly message: string }> {}

const read = Effect.fnUntraced(function* (setting: string, file: string): Effect.fn.Return<string, FileUnreadable> {
  const bytes = yield* Effect.try({
    try: () => readFileSync(file),
    catch: (error) =>
      new FileUnreadable({ message: `${setting} ${file}: ${unreadableReason(errorCode(error), String(error))}` })
  })
  return yield* Effect.mapError(
    Effect.fromResult(decodePem(bytes)),
    ({ line, message }) => new FileUnreadable({ message: `${setting} ${file}:${line}: ${message}` })
  )
})

const optional = (setting: string, file: string) => file === "" ? Effect.succeed(undefined) : read(setting, file)

/** The settings have validated the form of the text. */
const namedPair = (text: string) => {
  const [, serverName = "", certificate = "", key = ""] = sniEntry.exec(text) ?? []
  return { serverName: serverName.trim(), certificate, key }
}

export const readCertificates = Effect.fnUntraced(function* (settings: ListenerSettings) {
  const names: Array<TlsCertificates["names"][number]> = []
  const certificate = yield* read("certificate", settings.certificate)
  const key = yield* read("key", settings.key)
  for (const { certificate, key, serverName } of settings.sniCertificates.map(namedPair)) {
    names.push({
      serverName,
      certificate: yield* read(`certificate of ${serverName}`, certificate),
      key: yield* read(`key of ${serverName}`, key)
    })
  }
  const ca = yield* optional("ca", settings.ca)
  const crl = yield* optional("crl", settings.crl)
  return { certificate, key, names, ca, crl }
})

/**
 * A text that changes whenever one of the files was written or replaced. It is cheap enough to compute every few
 * seconds.
 */
export const versionOf = (settings: ListenerSettings): string => {
  const { ca, certificate, crl, key, sniCertificates } = settings
  const pairs = sniCertificates.map(namedPair).flatMap((pair) => [pair.certificate, pair.key])
  return [certificate, key, ca, crl, ...pairs].filter((file) => file !== "").map((file) => {
    const found = statSync(file, { throwIfNoEntry: false })
    return found === undefined ? "none" : `${found.ino} ${found.size} ${found.mtimeMs}`
  }).join("|")
}
