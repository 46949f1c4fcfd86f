// `emqttd acl test`: evaluates the configured access rules for one request, as the broker would, and prints the rule
// that decides. The running broker is not asked; built-in rules are read from its store.
import { Console, Data, Effect } from "effect"
import * as fs from "node:fs"
import { AddressRange } from "../access/rules/AddressRange.ts"
import { tokenOfPairs } from "../access/rules/claimPairs.ts"
import { withClaims } from "../access/rules/clientClaims.ts"
import { decideAccess } from "../access/rules/decideAccess.ts"
import { makeRulesReaderAlone } from "../access/rules/makeRulesReader.ts"
import { Permissions } from "../access/rules/Permissions.ts"
import type { Action } from "../access/rules/Rule.ts"
import { type KeptRule, keptRuleOf, ruleFileOf, ruleKind } from "../access/rules/RuleDatabase.ts"
import { RuleTexts } from "../access/rules/RuleTexts.ts"
import { InputError } from "../base/std/InputError.ts"
import { ExitCode, exitWith, orExit } from "../base/terminal/Exit.ts"
import { plain } from "../base/terminal/render.ts"
import type { LoadedSettings } from "../config/loadSettings.ts"
import type { Settings } from "../config/Settings.ts"
import { isTenantName, parseName, tenantKey, tenantNameError } from "../config/tenantNames.ts"
import { parseSharedFilter, validateTopicFilter, validateTopicName } from "../mqtt/Topic.ts"
import { eachRecord } from "../store/eachRecord.ts"
import { storeFailure } from "../store/Engine.ts"
import { storeFile } from "../store/openEngine.ts"
import { memberStore } from "../store/workers/WorkerStore.ts"
import { keepsNothing, openReader } from "../store/workers/workerStores.ts"

export interface AccessQuery {
  readonly client: string
  readonly user: string | undefined
  readonly tenant?: string | undefined
  readonly address: string
  readonly listener: string
  readonly certificateName: string | undefined
  /** Each is NAME=VALUE. */
  readonly claim: ReadonlyArray<string>
  readonly qos: number
  readonly retain: boolean
  readonly action: Action
  readonly topic: string
}

/** No client could send this request, for example because the topic is invalid. */
export class QuestionInvalid extends Data.TaggedError("QuestionInvalid")<{ readonly error: string }> {}

const errorOf = ({ action, address, tenant, topic }: AccessQuery): string | undefined => {
  if (tenant !== undefined && !isTenantName(tenant)) return `--tenant: ${tenantNameError(tenant)}`
  if (AddressRange.parse(address) === undefined || address.includes("/")) {
    return `--address: expected an IP address, got ${address}`
  }
  if (action === "publish") {
    return validateTopicName(topic) ? undefined : `expected a topic name without wildcards, got ${topic}`
  }
  const parsed = parseSharedFilter(topic)
  return parsed !== undefined && validateTopicFilter(parsed.filter)
    ? undefined
    : `expected a topic filter, got ${topic}`
}

export const aclTest = Effect.fnUntraced(function* ({ settings }: LoadedSettings, question: AccessQuery) {
  const error = errorOf(question)
  if (error !== undefined) return yield* new QuestionInvalid({ error })
  const claims = question.claim.length === 0 ? undefined : tokenOfPairs(question.claim)
  if (claims instanceof InputError) return yield* new QuestionInvalid({ error: `--claim: ${claims.reason}` })
  const readRules = yield* makeRulesReaderAlone
  const authorization = yield* readRules(settings).pipe(
    Effect.catchTag("RulesInvalid", ({ exitCode, errors }) => exitWith(exitCode, errors))
  )
  const kept = yield* orExit(readBuiltInRules(settings))
  const { tenant, user } = question
  const subject = withClaims({
    clientId: question.client,
    userName: user && parseName(user, tenant || undefined).full,
    tenant: tenant === undefined ? undefined : tenantKey(tenant, 1),
    address: question.address,
    listener: question.listener,
    certificateName: question.certificateName,
    superuser: false
  }, claims)
  const permissions = new Permissions({ authorization: authorization.replacing(ruleFileOf(kept)) }, subject, 0)
  const { allowed, by } = yield* decideAccess(permissions, question)
  yield* Console.log(`${allowed ? "allow" : "deny"}: ${by}`)
  const texts = new RuleTexts()
  for (const rule of kept) texts.add(rule)
  const text = texts.explain(by)
  // Scripts read the one line of standard output.
  if (text !== undefined) yield* Console.error(plain(text))
  if (!allowed) return yield* exitWith(ExitCode.Denied, [])
}, Effect.scoped)

/**
 * Returns no access rules if the settings keep nothing on disk, if there is no store yet, or if no source is
 * `built_in`.
 */
const readBuiltInRules = Effect.fnUntraced(function* (settings: Settings) {
  const { authorization, node, store } = settings
  const rules: Array<KeptRule> = []
  const none = keepsNothing(settings) || (store.engine === "sqlite" && !fs.existsSync(storeFile(node.dataDir))) ||
    authorization.sources.every(({ type }) => type !== "built_in")
  if (none) return rules
  const reader = yield* openReader(yield* memberStore(settings))
  yield* eachRecord(reader, ruleKind.name, ({ key, value }) => {
    const rule = keptRuleOf(key, value)
    if (rule !== undefined) rules.push(rule)
  })
  const [damaged] = reader.damaged
  if (damaged !== undefined) {
    return yield* Effect.fail(storeFailure("damaged", `${reader.description}: damaged row: ${damaged}`))
  }
  return rules
}, Effect.scoped)
