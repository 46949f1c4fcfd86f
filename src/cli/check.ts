// `emqttd check`: checks the settings and the files that they name, without starting anything.
// It prints the same messages as a start of the broker with these settings.
import { Clock, Console, Effect } from "effect"
import { checkAuthenticators } from "../access/authentication/makeAuthenticators.ts"
import { makeRulesReaderWith } from "../app/access/makeRulesReader.ts"
import { clusterFileFaults } from "../app/cluster/readClusterFiles.ts"
import { loadKeysFile } from "../app/http/loadKeysFile.ts"
import { checkBridges } from "../bridge/checkBridges.ts"
import { asMqttListener, enabledHttpListeners } from "../config/httpListeners.ts"
import type { LoadedSettings } from "../config/loadSettings.ts"
import type { ListenerSettings, Settings } from "../config/Settings.ts"
import { readCertificates } from "../listener/certificateFiles.ts"
import { expiring } from "../listener/expiring.ts"
import { tlsContexts } from "../platform/TlsContext.ts"
import { ExitCode, exitWith } from "./Exit.ts"

/**
 * Checks the files of rules, authentication, certificates, API keys, cluster, message rules and bridges. Faults of the
 * settings themselves are printed before, when they are loaded.
 */
export const check = Effect.fnUntraced(function* ({ file, settings, warnings }: LoadedSettings) {
  const ofRules: Array<string> = []
  const readRules = yield* makeRulesReaderWith((_, message, fields) => {
    ofRules.push([message, ...Object.entries(fields).map(([name, value]) => `${name}=${value}`)].join(" "))
  })
  const listeners = [...settings.listeners, ...enabledHttpListeners(settings).map(asMqttListener)]
  const faults = [
    ...yield* faultsOf(readRules(settings)),
    ...yield* faultsOf(checkAuthenticators(settings)),
    ...(yield* Effect.forEach(listeners, certificateFaults)).flat(),
    ...yield* Effect.match(loadKeysFile(settings), {
      onFailure: ({ message }) => [`emqttd: ${message}`],
      onSuccess: () => []
    }),
    ...yield* clusterFileFaults(settings.cluster),
    ...yield* messageRuleFaults(settings)
  ]
  if (faults.length > 0) return yield* exitWith(ExitCode.Configuration, faults)
  const ending = (yield* Effect.forEach(listeners, certificateWarnings)).flat()
  const ofBridges = yield* checkBridges(settings.bridges)
  const ofPlugins = yield* pluginWarnings(settings)
  for (
    const warning of [
      ...warnings,
      ...ofRules,
      ...ending,
      ...ofBridges,
      ...ofPlugins,
      ...yield* messageRuleWarnings(settings)
    ]
  ) {
    yield* Console.error(`warning: ${warning}`)
  }
  return yield* Console.log(`ok: ${file ?? "no file, defaults"}`)
}, Effect.scoped)

/** Their code is loaded only if the settings have a message rule. */
const messageRuleFaults = Effect.fnUntraced(function* (settings: Settings) {
  if (settings.message_rules.length === 0) return []
  const { checkRules } = yield* Effect.promise(() => import("../messageRules/checkRules.ts"))
  const faults = yield* checkRules(settings, { dataDir: settings.node.dataDir })
  return faults.map((fault) => `emqttd: ${fault}`)
})

const pluginWarnings = (settings: Settings): Effect.Effect<ReadonlyArray<string>> =>
  settings.plugins.directory === ""
    ? Effect.succeed([])
    : Effect.flatMap(Effect.promise(() => import("../plugin/checkPlugins.ts")), (code) => code.checkPlugins(settings))

const messageRuleWarnings = (settings: Settings): Effect.Effect<ReadonlyArray<string>> =>
  settings.message_rules.length === 0
    ? Effect.succeed([])
    : Effect.flatMap(Effect.promise(() => import("../messageRules/checkRules.ts")), (code) =>
      code.checkMistakes(settings))

const faultsOf = <A, R>(
  checked: Effect.Effect<A, { readonly faults: ReadonlyArray<string> }, R>
): Effect.Effect<ReadonlyArray<string>, never, R> =>
  Effect.match(checked, { onFailure: ({ faults }) => faults, onSuccess: () => [] })

const hasCertificates = ({ enabled, type }: ListenerSettings): boolean => enabled && (type === "tls" || type === "wss")

/** Warns of certificates that expire soon. Unreadable files are reported by `certificateFaults`. */
const certificateWarnings = Effect.fnUntraced(function* (listener: ListenerSettings) {
  if (!hasCertificates(listener)) return []
  const now = yield* Clock.currentTimeMillis
  return yield* Effect.match(readCertificates(listener), {
    onFailure: () => [],
    onSuccess: (certificates) => expiring(listener, certificates, now)
  })
})

/** Uses the message that a start of the broker would end with. */
const certificateFaults = (listener: ListenerSettings): Effect.Effect<ReadonlyArray<string>> => {
  if (!hasCertificates(listener)) return Effect.succeed([])
  const { ciphers, clientCertificate, name, tlsVersions: versions } = listener
  return readCertificates(listener).pipe(
    Effect.flatMap((certificates) => tlsContexts(certificates, { ciphers, clientCertificate, versions })),
    Effect.as([]),
    Effect.catch(({ message }) => Effect.succeed([`emqttd: listener ${name}: ${message}`]))
  )
}
