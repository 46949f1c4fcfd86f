// Sends a test notification to a channel, and describes the steps.
import { Effect } from "effect"
import { randomBytes } from "node:crypto"
import type { DryRunStep, SinkDryRun } from "../../../manage/trials/api.ts"
import type { ChannelSettings } from "../settings/channels.ts"
import type { ChannelFailed, ChannelHost } from "./Channel.ts"
import { openChannel } from "./types/openChannel.ts"

const failedStep = (step: string) => ({ message, response }: ChannelFailed): DryRunStep => ({
  step,
  ok: false,
  text: response === undefined ? message : `${message} (${response})`
})

export const tryChannel = Effect.fnUntraced(function* (
  node: string,
  host: ChannelHost,
  channel: ChannelSettings
): Effect.fn.Return<SinkDryRun> {
  const steps: Array<DryRunStep> = []
  const id = randomBytes(8).toString("hex")
  const test = { id, node, began: [], ended: [], active: [], notices: [], isTest: true }
  const all = Effect.gen(function* () {
    const { send } = yield* Effect.mapError(openChannel(channel, host), failedStep("settings"))
    steps.push({ step: "settings", ok: true, text: "the channel has the settings that it needs" })
    yield* Effect.mapError(send(test), failedStep("send"))
    steps.push({ step: "send", ok: true, text: "the test is sent. Check that it arrives" })
  })
  yield* Effect.catch(Effect.scoped(all), (failed) => Effect.sync(() => steps.push(failed)))
  return { ok: steps.every(({ ok }) => ok), steps }
})
