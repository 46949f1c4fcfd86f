// Reads the built-in access rules from the node's store, for `emqttd acl test`. The node may be running.
import { Effect } from "effect"
import * as fs from "node:fs"
import { type KeptRule, keptRuleOf, ruleFileOf, ruleKind } from "../access/rules/RuleDatabase.ts"
import type { RuleFile } from "../access/rules/Rule.ts"
import type { Settings } from "../config/Settings.ts"
import { eachRecord } from "../store/eachRecord.ts"
import { type StoreFailure, storeFailure } from "../store/Engine.ts"
import { storeFile, storeUrlOf } from "../store/openEngine.ts"
import { openPostgresReader } from "../store/postgres/PostgresEngine.ts"
import { openSqliteReader } from "../store/sqlite/openReader.ts"

/**
 * Returns no access rules if the settings keep nothing on disk, if there is no store yet, or if no source is
 * `built_in`.
 */
export const readBuiltInRules = (settings: Settings): Effect.Effect<RuleFile, StoreFailure> =>
  Effect.scoped(Effect.gen(function* () {
    const { authorization, node, store } = settings
    const rules: Array<KeptRule> = []
    const file = storeFile(node.dataDir)
    const none = store.engine === "memory" || store.durability === "memory" ||
      (store.engine === "sqlite" && !fs.existsSync(file)) ||
      authorization.sources.every(({ type }) => type !== "built_in")
    if (none) return ruleFileOf(rules)
    const reader = yield* store.engine === "postgres"
      ? openPostgresReader(yield* storeUrlOf(settings), store.ca)
      : openSqliteReader(file)
    yield* eachRecord(reader, ruleKind, ({ key, value }) => {
      const rule = keptRuleOf(key, value)
      if (rule !== undefined) rules.push(rule)
    })
    const [damaged] = reader.damaged
    if (damaged !== undefined) {
      return yield* Effect.fail(storeFailure("damaged", `${reader.description}: damaged row: ${damaged}`))
    }
    return ruleFileOf(rules)
  }))
