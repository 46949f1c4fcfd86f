// Finds the errors that decoding cannot see: in the files that settings name, and in the SQL of message rules. It
// starts nothing and opens no connection. `emqttd check` uses it, and so does a node before it takes stored settings.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect } from "effect"
import { existsSync } from "node:fs"
import { checkAuthenticators } from "../../../access/authentication/makeAuthenticators.ts"
import { makeRulesReaderWith } from "../../../access/rules/makeRulesReader.ts"
import { decodePem } from "../../../base/platform/decodePem.ts"
import { tlsContexts } from "../../../base/platform/TlsContext.ts"
import { readCertificates } from "../../../broker/listener/certificateFiles.ts"
import { tlsFindings } from "../../../broker/listener/certificates/tlsFindings.ts"
import { declarationsOf } from "../../../config/Catalog.ts"
import { databaseFiles } from "../../../config/database/databasesIn.ts"
import type { KeyError } from "../../../config/guard/tablesOf.ts"
import { encryptedListeners } from "../../../config/httpListeners.ts"
import { readTextFile } from "../../../config/readTextFile.ts"
import { readSecret } from "../../../config/Secret.ts"
import { secretFileWarnings } from "../../../config/secretFileWarnings.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { FileChecks } from "../../../config/SettingsDeclaration.ts"

/** `onWarning` gets the warnings about access rules. */
export const accessErrors = Effect.fnUntraced(
  function* (settings: Settings, onWarning: (line: string) => void = () => {}) {
    const readRules = yield* makeRulesReaderWith((_, message, fields) =>
      onWarning([message, ...Object.entries(fields).map(([name, value]) => `${name}=${value}`)].join(" "))
    )
    return [
      ...yield* errorsOf("authorization.sources", readRules(settings)),
      ...yield* errorsOf("authentication.links", checkAuthenticators(settings))
    ]
  },
  Effect.scoped,
  Effect.provide(NodeFileSystem.layer)
)

const errorsOf = <A, R>(
  key: string,
  checked: Effect.Effect<A, { readonly errors: ReadonlyArray<string> }, R>
): Effect.Effect<ReadonlyArray<KeyError>, never, R> =>
  Effect.match(checked, { onFailure: ({ errors }) => errors.map((message) => ({ key, message })), onSuccess: () => [] })

const acmeFileErrors = Effect.fnUntraced(function* ({ acme: { ca, domains, eabKey } }: Settings) {
  if (domains.length === 0) return []
  const checked = <A, R>(key: string, read: Effect.Effect<A, { readonly message: string }, R>) =>
    errorsOf(key, Effect.mapError(read, ({ message }) => ({ errors: [message] })))
  return [
    ...ca === "" ? [] : yield* checked(
      "acme.ca",
      Effect.mapError(readTextFile(ca, decodePem), ({ message }) => ({ message: `${message} (acme.ca)` }))
    ),
    ...yield* checked("acme.eab_key", readSecret("acme.eab_key", eabKey))
  ]
}, Effect.provide(NodeFileSystem.layer))

/** Uses the messages that a start of the broker would end with. */
export const certificateErrors = Effect.fnUntraced(function* (settings: Settings) {
  const [, errors] = yield* Effect.partition(encryptedListeners(settings), ([table, listener]) => {
    const { ciphers, clientCertificate, maxRecordSize, name, tlsVersions: versions } = listener
    return readCertificates(listener, settings).pipe(
      Effect.flatMap((certificates) =>
        tlsContexts(certificates, { ciphers, clientCertificate, maxRecordSize, versions })
      ),
      Effect.mapError(({ message }) => ({ key: `${table}.certificate`, message: `listener ${name}: ${message}` }))
    )
  })
  return [...errors, ...yield* acmeFileErrors(settings)]
})

/** Runs one of the `fileChecks` of each feature that these settings need. */
export const checkFeatures = Effect.fnUntraced(function* <A>(
  settings: Settings,
  run: (checks: FileChecks) => Effect.Effect<ReadonlyArray<A>> | undefined
) {
  const found: Array<A> = []
  for (const { fileChecks } of declarationsOf(settings)) {
    if (fileChecks?.isNeeded(settings) !== true) continue
    const check = run(yield* Effect.promise(fileChecks.load))
    if (check !== undefined) found.push(...yield* check)
  }
  return found
})

export const featureErrors = (settings: Settings, purpose: "apply" | "report") =>
  checkFeatures(settings, ({ errors }) => errors?.(settings, purpose))

/** Warns of mistakes in TLS set-ups, of the files of secrets and databases, and of what the features find. */
export const fileWarnings = Effect.fnUntraced(function* (settings: Settings) {
  const ofTls = (yield* tlsFindings(settings)).filter(({ level }) => level === "warning")
    .map(({ message, setting }) => `${setting}: ${message}`)
  const ofFeatures = yield* checkFeatures(settings, ({ warnings }) => warnings?.(settings))
  const missing = databaseFiles(settings).filter(({ file }) => !existsSync(file))
    .map(({ file, key }) => `${key}: ${file} does not exist, so TLS to the database fails`)
  const ofSecrets = yield* secretFileWarnings(settings)
  return [...ofTls, ...missing, ...ofSecrets, ...ofFeatures]
})
