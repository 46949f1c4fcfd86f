// Tries drafts of bridges, sinks and message rules.
// Each connection of a dry run has the limits of `[outbound]`, even if its address is in the settings file.
import { Effect } from "effect"
import { dialLimitsOf } from "../../config/guard/dialLimitsOf.ts"
import type { Settings } from "../../config/Settings.ts"
import { validateTopicName } from "../../mqtt/Topic.ts"
import { draftChange } from "../config/draftChange.ts"
import { Invalid, refuse, type Refused } from "../errors.ts"
import type { CurrentPrincipal } from "../Principal.ts"
import { type Handlers, logChange, orNotFound } from "../server/Handlers.ts"
import { type ManagedNode, oncePerNode } from "../server/ManagedNode.ts"
import type { BridgeDraft, SinkDraft, TrialsApi } from "./api.ts"
import { tryBridge } from "./tryBridge.ts"
import { proposeDraftTable, tryDraftRule } from "./tryDraftRule.ts"
import { trySink } from "./trySink.ts"

const mostDryRuns = 16
/** Somebody waits for the response, so no step takes longer. */
const longestStepMillis = 10_000
const longestDryRunMillis = 60_000

const runningOn = oncePerNode(() => ({ count: 0 }))

/** Limits the number of concurrent dry runs, and their duration. */
const bounded = <A, E, R>(node: ManagedNode, dryRun: Effect.Effect<A, E, R>): Effect.Effect<A, E | Refused, R> => {
  const running = runningOn(node)
  const refused = (message: string) =>
    Effect.suspend(() => {
      node.services.counters.trials_refused_total++
      node.services.log.warning("dry run refused: a limit was reached", { reason: message })
      return refuse(message)
    })
  const inTime = Effect.timeoutOrElse(dryRun, {
    duration: longestDryRunMillis,
    orElse: () => refused("the dry run has taken more than a minute")
  })
  return Effect.acquireUseRelease(
    Effect.sync(() => ++running.count),
    (count) => count > mostDryRuns ? refused(`${mostDryRuns} dry runs are in progress. Try again in a moment`) : inTime,
    () => Effect.sync(() => running.count--)
  )
}

/** A table without a change can be tried even if stored settings are switched off. */
const settingsOf = (
  node: ManagedNode,
  draft: BridgeDraft | SinkDraft
): Effect.Effect<Settings, Invalid | Refused, CurrentPrincipal> =>
  Object.keys(draft.set ?? {}).length + (draft.unset?.length ?? 0) === 0
    ? Effect.succeed(node.currentSettings)
    : Effect.map(draftChange(node, draft), ({ after }) => after.settings)

const named = <A extends { readonly name: string }>(kind: string, tables: ReadonlyArray<A>, name: string) =>
  orNotFound(tables.find((one) => one.name === name), `the draft has no table [${kind}.${name.slice(0, 64)}]`)

const dryRunBridge = Effect.fnUntraced(function* (node: ManagedNode, draft: BridgeDraft) {
  if (draft.publish !== undefined && !validateTopicName(draft.publish)) {
    return yield* new Invalid({ message: "publish: expected a topic without + and #" })
  }
  const settings = yield* settingsOf(node, draft)
  const bridge = yield* named("bridges", settings.bridges, draft.name)
  const connectTimeoutMillis = Math.min(bridge.connectTimeoutMillis, longestStepMillis)
  yield* logChange(node, "bridge tested", { bridge: bridge.name })
  return yield* tryBridge(node, { ...bridge, connectTimeoutMillis, dialLimits: dialLimitsOf(settings) }, draft.publish)
})

const dryRunSink = Effect.fnUntraced(function* (node: ManagedNode, draft: SinkDraft) {
  const settings = yield* settingsOf(node, draft)
  const sink = yield* named("sinks", settings.sinks, draft.name)
  const timeoutMillis = Math.min(sink.timeoutMillis, longestStepMillis)
  yield* logChange(node, "sink tested", { sink: sink.name })
  return yield* trySink({ ...sink, timeoutMillis, dialLimits: dialLimitsOf(settings) }, settings.node, draft.template)
})

export const handlers: Handlers<typeof TrialsApi> = (node) => ({
  bridge: ({ payload }) => bounded(node, dryRunBridge(node, payload)),
  sink: ({ payload }) => bounded(node, dryRunSink(node, payload)),
  rule: ({ payload }) => bounded(node, tryDraftRule(node, payload)),
  table: ({ payload }) => bounded(node, proposeDraftTable(node, payload))
})
