// Tries a draft of the settings of single sign-on.
import { Effect } from "effect"
import { type Handlers, logChange } from "../../manage/server/Handlers.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { bounded, settingsOf } from "../../manage/trials/dryRun.ts"
import type { SsoDraft, SsoTrialApi } from "./api.ts"
import { trySso } from "./trySso.ts"

type Needs = Parts<
  | "api"
  | "auditLog"
  | "builtIn"
  | "counters"
  | "currentSettings"
  | "log"
  | "nodeSettings"
  | "requestLimits"
  | "scheduler"
>

const dryRunSso = Effect.fnUntraced(function* (node: Needs, draft: SsoDraft) {
  const settings = yield* settingsOf(node, draft)
  yield* logChange(node, "single sign-on tested")
  return yield* trySso(settings, draft, node.builtIn.tenants.wereUsed)
})

export const handlers: Handlers<typeof SsoTrialApi, Needs> = (node) => ({
  sso: ({ payload }) => bounded(node, dryRunSso(node, payload))
})
