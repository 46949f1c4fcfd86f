// `emqttd acl test`: decides one request as the broker would, and prints the access rule or the other reason that
// decides. The running broker is not asked. Built-in access rules, users, tenants and bans are read from its store.
import { Clock, Console, Data, Effect } from "effect"
import { BanList } from "../access/bans/BanList.ts"
import { banKind } from "../access/bans/Bans.ts"
import { AddressRange } from "../access/rules/AddressRange.ts"
import type { Authorization } from "../access/rules/Authorization.ts"
import { tokenOfPairs } from "../access/rules/claimPairs.ts"
import { makeRulesReaderAlone } from "../access/rules/makeRulesReader.ts"
import { RuleDatabase } from "../access/rules/RuleDatabase.ts"
import { ClientCas } from "../access/tenants/ClientCas.ts"
import { fenceOf } from "../access/tenants/sourceGrants.ts"
import { TenantGate } from "../access/tenants/TenantGate.ts"
import { Tenants } from "../access/tenants/Tenants.ts"
import { UserDatabase } from "../access/users/UserDatabase.ts"
import { InputError } from "../base/std/InputError.ts"
import { ExitCode, exitWith, orExit } from "../base/terminal/Exit.ts"
import { plain } from "../base/terminal/render.ts"
import type { LoadedSettings } from "../config/loadSettings.ts"
import type { Settings } from "../config/Settings.ts"
import { isTenantName, tenantNameError } from "../config/tenantNames.ts"
import { type AccessRequest, type AccessState, decideAccess, subjectOf } from "../manage/accessRules/decideAccess.ts"
import { EventLog } from "../metrics/EventLog.ts"
import { parseSharedFilter, validateTopicFilter, validateTopicName } from "../mqtt/Topic.ts"
import { eachRecord } from "../store/eachRecord.ts"
import { storeFailure } from "../store/Engine.ts"
import type { RecordJournal } from "../store/ReplicatedRecords.ts"
import { loader } from "../store/StoredState.ts"
import { openIfStored } from "../store/workers/workerStores.ts"

export interface AccessQuery extends AccessRequest {
  readonly client: string | undefined
  readonly user: string | undefined
  readonly tenant?: string | undefined
  readonly address: string
  readonly listener: string
  readonly certificateName: string | undefined
  /** Each is NAME=VALUE. */
  readonly claim: ReadonlyArray<string>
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
  const { state, stored } = yield* orExit(readState(settings, authorization))
  const { client: clientId, tenant: tenantName, user: userName } = question
  const subject = subjectOf(state, { ...question, clientId, userName, tenantName, claims })
  // Without a store, only the files are tested.
  const isUnknown = tenantName !== undefined && stored.exists && state.tenants.recordOf(tenantName) === undefined
  const { allowed, by } = isUnknown && !settings.tenants.createsAtLogin
    ? { allowed: false, by: `there is no tenant ${tenantName}` }
    : yield* decideAccess(state, subject, question)
  yield* Console.log(`${allowed ? "allow" : "deny"}: ${plain(by)}`)
  const text = stored.rules.texts.explain(by)
  // Scripts read the one line of standard output.
  if (text !== undefined) yield* Console.error(plain(text))
  if (!allowed) return yield* exitWith(ExitCode.Denied, [])
}, Effect.scoped)

const noJournal: RecordJournal = { putRecord: () => 0, deleteRecord: () => 0 }

/** Loads the records that decide about access, as the start of a node does. */
const readState = Effect.fnUntraced(function* (settings: Settings, authorization: Authorization) {
  const rules = new RuleDatabase(noJournal, () => Infinity)
  const users = new UserDatabase(noJournal, () => Infinity)
  const tenants = new Tenants(noJournal, () => Infinity)
  const bans = new BanList()
  const asksStore = settings.authorization.sources.some(({ type }) => type === "built_in")
  // The files of a broker can be tested on a machine that does not reach its store.
  const reader = yield* Effect.catchIf(
    openIfStored(settings),
    () => !asksStore,
    ({ message }) => Effect.as(Console.error(`warning: users, tenants and bans are left out: ${message}`), undefined)
  )
  for (const records of [rules, users, tenants]) {
    yield* eachRecord(reader, records.kind.name, ({ key, value }) => records.load(key, value))
  }
  yield* eachRecord(reader, banKind.name, loader(banKind.codec.decode, (ban) => bans.put(ban)))
  const [damaged] = reader?.damaged ?? []
  if (damaged !== undefined) {
    return yield* Effect.fail(storeFailure("damaged", `${reader?.description}: damaged row: ${damaged}`))
  }
  const systemTime = yield* Clock.currentTimeMillis
  const now = () => systemTime
  const log = new EventLog(() => {}, now, 1_000)
  const cas = new ClientCas(() => [])
  const tenantGate = new TenantGate({ cas, tenants, users, settings: () => settings, log, systemTime: now })
  const hasFence = tenants.wereUsed || settings.tenants.createsAtLogin
  const inForce = { authorization: authorization.replacing(rules.set), ...hasFence && { fence: fenceOf(settings) } }
  const state: AccessState = { settings, rules: inForce, users, tenants, tenantGate, bans, systemTime }
  return { state, stored: { rules, exists: reader !== undefined } }
}, Effect.scoped)
