// Tries the draft of a bridge.
import { Effect } from "effect"
import { dialLimitsOf } from "../../../config/guard/dialLimitsOf.ts"
import { shownAddress } from "../../../config/shownAddress.ts"
import { Invalid } from "../../../manage/errors.ts"
import { type Handlers, logChange } from "../../../manage/server/Handlers.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { DryRunStep } from "../../../manage/trials/api.ts"
import { bounded, longestStepMillis, named, settingsOf } from "../../../manage/trials/dryRun.ts"
import { validateTopicName } from "../../../mqtt/Topic.ts"
import type { BridgeSettings } from "../settings/bridges.ts"
import type { BridgeDraft, BridgeDryRun, BridgeTrialApi } from "./api.ts"
import { adviceFor, certificateText, stepText } from "./stepText.ts"
import { type AddressDryRun, dryRunClientId, type StepFailed, tryAddress } from "./tryRemote.ts"

type Needs = Parts<
  | "api"
  | "auditLog"
  | "counters"
  | "currentSettings"
  | "log"
  | "nodeSettings"
  | "requestLimits"
  | "scheduler"
  | "sessions"
>

const dryRunBridge = Effect.fnUntraced(function* (node: Needs, draft: BridgeDraft) {
  if (draft.publish !== undefined && !validateTopicName(draft.publish)) {
    return yield* new Invalid({ message: "publish: expected a topic without + and #" })
  }
  const settings = yield* settingsOf(node, draft)
  const bridge = yield* named("bridges", settings.bridges, draft.name)
  const connectTimeoutMillis = Math.min(bridge.connectTimeoutMillis, longestStepMillis)
  yield* logChange(node, "bridge tested", { bridge: bridge.name })
  return yield* tryBridge(node, { ...bridge, connectTimeoutMillis, dialLimits: dialLimitsOf(settings) }, draft.publish)
})

const addressesAtOnce = 4

const failedStep = (failure: StepFailed, dryRun: AddressDryRun): DryRunStep => {
  const { certificate, reason, step } = failure
  const text = certificate === undefined || step !== "tls" ? reason : `${reason} (${certificateText(certificate)})`
  return { step, ok: false, text, advice: adviceFor(failure, dryRun, "api") }
}

/** Tries all addresses of a bridge at the same time, and describes the steps as `emqttd bridge test` does. */
const tryBridge = Effect.fnUntraced(function* (
  { currentSettings, sessions }: Parts<"currentSettings" | "sessions">,
  bridge: BridgeSettings,
  publish: string | undefined
): Effect.fn.Return<BridgeDryRun> {
  const brokerName = sessions.bridges.identity?.name
  const clientId = dryRunClientId(bridge, brokerName)
  const tryOne = Effect.fnUntraced(function* (address: string, index: number) {
    const steps: Array<DryRunStep> = []
    const dryRun: AddressDryRun = {
      settings: bridge,
      address,
      // The addresses may be nodes of one cluster, which would disconnect a second client with the same id.
      clientId: index === 0 ? clientId : `${clientId}${index + 1}`,
      brokerName,
      connection: currentSettings.connection,
      isBridgesOwn: false,
      publish,
      onStep: (step) => steps.push({ step: step.step, ok: true, text: stepText(step) })
    }
    const failure = yield* tryAddress(dryRun)
    if (failure !== undefined) steps.push(failedStep(failure, dryRun))
    return { address: shownAddress(address), ok: failure === undefined, steps }
  })
  const addresses = yield* Effect.forEach(bridge.addresses, tryOne, { concurrency: addressesAtOnce })
  return { ok: addresses.every(({ ok }) => ok), addresses }
})

export const handlers: Handlers<typeof BridgeTrialApi, Needs> = (node) => ({
  bridge: ({ payload }) => bounded(node, dryRunBridge(node, payload))
})
