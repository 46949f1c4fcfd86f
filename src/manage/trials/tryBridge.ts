// Tries all addresses of a bridge at the same time, and describes the steps as `emqttd bridge test` does.
import { Effect } from "effect"
import { adviceFor, certificateText, stepText } from "../../bridge/dryRun/stepText.ts"
import { type AddressDryRun, dryRunClientId, type StepFailed, tryAddress } from "../../bridge/dryRun/tryRemote.ts"
import type { BridgeSettings } from "../../config/Settings.ts"
import { shownAddress } from "../../config/shownAddress.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"
import type { BridgeDryRun, DryRunStep } from "./api.ts"

const addressesAtOnce = 4

const failedStep = (failure: StepFailed, dryRun: AddressDryRun): DryRunStep => {
  const { certificate, reason, step } = failure
  const text = certificate === undefined || step !== "tls" ? reason : `${reason} (${certificateText(certificate)})`
  return { step, ok: false, text, advice: adviceFor(failure, dryRun, "api") }
}

export const tryBridge = Effect.fnUntraced(function* (
  { currentSettings, sessions }: ManagedNode,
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
