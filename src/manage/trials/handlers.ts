// Tries the token of a client.
import { Effect } from "effect"
import { type Handlers, logChange } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { TokenDraft, TrialsApi } from "./api.ts"
import { bounded, settingsOf } from "./dryRun.ts"

type Needs = Parts<
  | "api"
  | "auditLog"
  | "authentication"
  | "bans"
  | "builtIn"
  | "counters"
  | "currentSettings"
  | "log"
  | "nodeSettings"
  | "requestLimits"
  | "rules"
  | "scheduler"
  | "services"
>

const dryRunToken = Effect.fnUntraced(function* (node: Needs, draft: TokenDraft) {
  const settings = yield* settingsOf(node, draft)
  const { tryToken } = yield* Effect.promise(() => import("./tryToken.ts"))
  yield* logChange(node, "token tested")
  return yield* tryToken(node, settings, draft)
})

export const handlers: Handlers<typeof TrialsApi, Needs> = (node) => ({
  token: ({ payload }) => bounded(node, dryRunToken(node, payload))
})
