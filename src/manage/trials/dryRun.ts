// The steps and limits that all dry runs share.
// Each connection of a dry run has the limits of `[outbound]`, even if its address is in the settings file. Only a
// saved channel and a token are tested as they are, because these tests have to show what would really happen.
import { Effect } from "effect"
import { dialLimitsOf } from "../../config/guard/dialLimitsOf.ts"
import type { Settings } from "../../config/Settings.ts"
import { harmlessLimit } from "../../metrics/generalAlerts.ts"
import { draftChange } from "../config/draftChange.ts"
import { Invalid, refuse, Refused } from "../errors.ts"
import type { CurrentPrincipal } from "../Principal.ts"
import { orNotFound } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import { dryRunWait } from "../timeLimits.ts"
import type { ChannelDraft } from "./api.ts"

type Needs = Parts<"currentSettings" | "log" | "nodeSettings" | "requestLimits" | "scheduler">

const maxDryRuns = 16

/** Somebody waits for the response, so no step takes longer. */
export const longestStepMillis = 10_000

/** Limits the number of concurrent dry runs, and their duration. */
export const bounded = <A, E, R>(
  node: Parts<"api" | "counters" | "log">,
  dryRun: Effect.Effect<A, E, R>
): Effect.Effect<A, E | Refused, R> => {
  const running = node.api.dryRuns
  const refused = (message: string) =>
    Effect.suspend(() => {
      node.counters.trials_refused_total++
      node.log.warning("dry run refused: a limit was reached", { reason: message }, harmlessLimit)
      return refuse(message)
    })
  const inTime = Effect.timeoutOrElse(dryRun, {
    duration: dryRunWait.seconds * 1000,
    orElse: () => refused("the dry run has taken more than a minute")
  })
  return Effect.acquireUseRelease(
    Effect.sync(() => ++running.count),
    (count) => count > maxDryRuns ? refused(`${maxDryRuns} dry runs are in progress. Try again in a moment`) : inTime,
    () => Effect.sync(() => running.count--)
  )
}

export const hasChange = ({ set = {}, unset = [] }: Omit<ChannelDraft, "name">): boolean =>
  Object.keys(set).length + unset.length > 0

/** A table without a change can be tried even if stored settings are switched off. */
export const settingsOf = (
  node: Needs,
  draft: Omit<ChannelDraft, "name">
): Effect.Effect<Settings, Invalid | Refused, CurrentPrincipal> =>
  hasChange(draft)
    ? Effect.map(draftChange(node, draft), ({ after }) => after.settings)
    : Effect.succeed(node.currentSettings)

export const named = <A extends { readonly name: string }>(kind: string, tables: ReadonlyArray<A>, name: string) =>
  orNotFound(tables.find((one) => one.name === name), `the draft has no table [${kind}.${name.slice(0, 64)}]`)

export const limited = <A extends { readonly timeoutMillis: number }>(table: A, settings: Settings): A => ({
  ...table,
  timeoutMillis: Math.min(table.timeoutMillis, longestStepMillis),
  dialLimits: dialLimitsOf(settings)
})
