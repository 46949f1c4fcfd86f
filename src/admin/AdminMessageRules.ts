// The part of AdminNode for message rules. app/admin/adminMessageRules.ts implements it.
import type { Effect } from "effect"
import type { ListedMessageRule, SetAsideList } from "./messageRulesApi.ts"

/** A function returns undefined if the settings have no such rule. */
export interface AdminMessageRules {
  readonly list: Effect.Effect<ReadonlyArray<ListedMessageRule>>
  readonly setAside: (name: string, skip: number) => SetAsideList | undefined
  /** Returns the number of results. */
  readonly retry: (name: string) => Effect.Effect<number | undefined>
  readonly discard: (name: string) => Effect.Effect<number | undefined>
}
