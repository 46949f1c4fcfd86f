// `emqttd bridge test`: connects to each address of a bridge step by step, and says which step fails and what to do.
// Exit code 0 means that the bridge works with all of its addresses.
import { Console, Effect } from "effect"
import { tryOr } from "../../../base/std/errors.ts"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import { plain } from "../../../base/terminal/render.ts"
import { savedIdentity } from "../../../broker/session/bridges/bridgeIdentity.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"
import { remoteClientId } from "../../../config/sessionIds.ts"
import type { Settings } from "../../../config/Settings.ts"
import { shownAddress } from "../../../config/shownAddress.ts"
import { nearest } from "../../../config/suggest.ts"
import { validateTopicName } from "../../../mqtt/Topic.ts"
import { adviceFor, certificateJson, certificateText, stepJson, stepText } from "../dryRun/stepText.ts"
import { type AddressDryRun, dryRunClientId, type StepFailed, type StepName, tryAddress } from "../dryRun/tryRemote.ts"
import type { BridgeSettings } from "../settings/bridges.ts"

export interface BridgeTest {
  readonly name: string
  readonly publish: string | undefined
  readonly sameId: boolean
  readonly json: boolean
}

export const bridgeTest = Effect.fnUntraced(function* ({ settings }: LoadedSettings, asked: BridgeTest) {
  const bridge = settings.bridges.find(({ name }) => name === asked.name)
  if (bridge === undefined) return yield* exitWith(ExitCode.Usage, [`emqttd: ${unknownBridge(settings, asked.name)}`])
  if (asked.publish !== undefined && !validateTopicName(asked.publish)) {
    const error = `--publish: expected a topic without + and #, got ${plain(asked.publish)}`
    return yield* exitWith(ExitCode.Usage, [`emqttd: ${error}`])
  }
  const clientId = clientIdOf(settings, bridge, asked.sameId)
  if (clientId === undefined) {
    return yield* exitWith(ExitCode.Unavailable, [
      "emqttd: the client id of the bridge is not known, because the broker has not started here with a bridge yet, or " +
      "because you cannot read its data directory. Run this command as the user of the broker, or without --same-id."
    ])
  }
  const results: Array<{ readonly address: string; readonly ok: boolean; readonly steps: ReadonlyArray<object> }> = []
  for (const address of bridge.addresses) {
    const steps: Array<object> = []
    if (!asked.json) yield* Console.log(shownAddress(address))
    const dryRun: AddressDryRun = {
      settings: bridge,
      address,
      clientId,
      brokerName: identityIn(settings.node.dataDir),
      connection: settings.connection,
      isBridgesOwn: asked.sameId,
      publish: asked.publish,
      onStep: (step) => {
        if (asked.json) steps.push({ step: step.step, ok: true, ...stepJson(step) })
        else console.log(line("ok", step.step, stepText(step)))
      }
    }
    const failure = yield* tryAddress(dryRun)
    if (failure !== undefined) {
      const advice = adviceFor(failure, dryRun)
      if (asked.json) steps.push(failureJson(failure, advice))
      else for (const one of failureLines(failure, advice)) yield* Console.log(one)
    }
    results.push({ address: shownAddress(address), ok: failure === undefined, steps })
  }
  const isOk = results.every(({ ok }) => ok)
  if (asked.json) yield* Console.log(JSON.stringify({ bridge: bridge.name, ok: isOk, addresses: results }, null, 2))
  if (!isOk) return yield* exitWith(ExitCode.Unavailable, [])
})

const line = (verdict: "ok" | "FAILED", step: StepName, text: string): string =>
  `  ${verdict.padEnd(6)}  ${step.padEnd(9)}  ${plain(text)}`

const failureLines = ({ certificate, reason, step }: StepFailed, advice: string): ReadonlyArray<string> => [
  line("FAILED", step, reason),
  ...(certificate === undefined || step !== "tls" ? [] : [further(certificateText(certificate))]),
  further(advice)
]

const further = (text: string): string => `${" ".repeat(19)}  ${plain(text)}`

const failureJson = ({ certificate, code, reason, step }: StepFailed, advice: string): object => ({
  step,
  ok: false,
  code,
  reason,
  advice,
  ...(certificate === undefined ? {} : { certificate: certificateJson(certificate) })
})

const unknownBridge = ({ bridges }: Settings, name: string): string => {
  const names = bridges.map((bridge) => bridge.name)
  if (names.length === 0) return "the settings have no bridge: a bridge is a table [bridges.<name>]"
  const meant = nearest(name, names)
  const more = meant === undefined ? `the settings have ${names.join(", ")}` : `did you mean ${meant}?`
  return `there is no bridge ${plain(name)}; ${more}`
}

/** The part of the bridge's client id that the broker has made. */
const identityIn = (dataDir: string): string | undefined => tryOr(() => savedIdentity(dataDir)?.name, undefined)

/** Returns undefined if the test needs the client id of the bridge and cannot know it. */
const clientIdOf = ({ node }: Settings, bridge: BridgeSettings, sameId: boolean): string | undefined => {
  const identity = identityIn(node.dataDir)
  if (!sameId) return dryRunClientId(bridge, identity)
  return bridge.clientId || (identity === undefined ? undefined : remoteClientId(identity, bridge.name))
}
