// Sends a test to a channel or to its draft.
import { Effect } from "effect"
import { dialLimitsOf } from "../../../../config/guard/dialLimitsOf.ts"
import { invalid } from "../../../../manage/config/draftChange.ts"
import { type Handlers, logChange, orNotFound } from "../../../../manage/server/Handlers.ts"
import { nodeName, type Parts } from "../../../../manage/server/NodeParts.ts"
import type { ChannelDraft } from "../../../../manage/trials/api.ts"
import { bounded, hasChange, settingsOf } from "../../../../manage/trials/dryRun.ts"
import { NotifierService } from "../NotifierService.ts"
import { tryChannel } from "../tryChannel.ts"
import { unknownKinds } from "../unknownKinds.ts"
import type { ChannelTrialApi } from "./api.ts"

type Needs = Parts<
  | "api"
  | "auditLog"
  | "counters"
  | "currentSettings"
  | "extensions"
  | "log"
  | "nodeSettings"
  | "publish"
  | "requestLimits"
  | "scheduler"
>

export const dryRunChannel = Effect.fnUntraced(function* (node: Needs, draft: ChannelDraft) {
  const settings = yield* settingsOf(node, draft)
  const channel = yield* orNotFound(
    settings.channels.find(({ name }) => name === draft.name),
    `there is no channel ${draft.name.slice(0, 64)}`
  )
  const unknown = unknownKinds(node.currentSettings, [channel])
  if (unknown.length > 0) return yield* invalid(unknown)
  yield* logChange(node, "channel tested", { channel: channel.name })
  const host = { currentSettings: settings, core: node }
  if (hasChange(draft)) {
    return yield* tryChannel(nodeName(node), host, { ...channel, dialLimits: dialLimitsOf(settings) })
  }
  const tested = yield* tryChannel(nodeName(node), host, channel)
  if (tested.ok) node.extensions.get(NotifierService)?.retryNow(channel.name)
  return tested
}, (dryRun, node) => bounded(node, dryRun))

export const handlers: Handlers<typeof ChannelTrialApi, Needs> = (node) => ({
  channel: ({ payload }) => dryRunChannel(node, payload)
})
