// Tries a draft of the settings of single sign-on.
import { Effect } from "effect"
import { type Handlers, logChange } from "../../manage/server/Handlers.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import type { SsoDraft, SsoTrialApi } from "./api.ts"
import { trySso } from "./trySso.ts"
import { bounded, settingsOf } from "../../manage/trials/dryRun.ts"

const dryRunSso = Effect.fnUntraced(function* (node: ManagedNode, draft: SsoDraft) {
  const settings = yield* settingsOf(node, draft)
  yield* logChange(node, "single sign-on tested")
  return yield* trySso(settings, draft)
})

export const handlers: Handlers<typeof SsoTrialApi> = (node) => ({
  sso: ({ payload }) => bounded(node, dryRunSso(node, payload))
})
