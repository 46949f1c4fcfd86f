// Tries the token of a client.
import { Effect } from "effect"
import { type Handlers, logChange } from "../server/Handlers.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"
import type { TokenDraft, TrialsApi } from "./api.ts"
import { bounded, settingsOf } from "./dryRun.ts"

const dryRunToken = Effect.fnUntraced(function* (node: ManagedNode, draft: TokenDraft) {
  const settings = yield* settingsOf(node, draft)
  const { tryToken } = yield* Effect.promise(() => import("./tryToken.ts"))
  yield* logChange(node, "token tested")
  return yield* tryToken(node, settings, draft)
})

export const handlers: Handlers<typeof TrialsApi> = (node) => ({
  token: ({ payload }) => bounded(node, dryRunToken(node, payload))
})
