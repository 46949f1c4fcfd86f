// Reads the built-in access rules from the node's store, for `emqttd acl test`. The node may be running.
import { Effect } from "effect"
import * as fs from "node:fs"
import { type KeptRule, keptRuleOf, ruleFileOf, ruleKind } from "../access/rules/RuleDatabase.ts"
import type { Settings } from "../config/Settings.ts"
import { eachRecord } from "../store/eachRecord.ts"
import { storeFailure } from "../store/Engine.ts"
import { storeFile } from "../store/openEngine.ts"
import { memberStore } from "../store/workers/WorkerStore.ts"
import { keepsNothing, openReader } from "../store/workers/workerStores.ts"

/**
 * Returns no access rules if the settings keep nothing on disk, if there is no store yet, or if no source is
 * `built_in`.
 */
export const readBuiltInRules = Effect.fnUntraced(function* (settings: Settings) {
  const { authorization, node, store } = settings
  const rules: Array<KeptRule> = []
  const none = keepsNothing(settings) || (store.engine === "sqlite" && !fs.existsSync(storeFile(node.dataDir))) ||
    authorization.sources.every(({ type }) => type !== "built_in")
  if (none) return ruleFileOf(rules)
  const reader = yield* openReader(yield* memberStore(settings))
  yield* eachRecord(reader, ruleKind, ({ key, value }) => {
    const rule = keptRuleOf(key, value)
    if (rule !== undefined) rules.push(rule)
  })
  const [damaged] = reader.damaged
  if (damaged !== undefined) {
    return yield* Effect.fail(storeFailure("damaged", `${reader.description}: damaged row: ${damaged}`))
  }
  return ruleFileOf(rules)
}, Effect.scoped)
