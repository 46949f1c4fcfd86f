// `emqttd acl test`: evaluates the configured access rules for one request, as the broker would, and prints the rule
// that decides. The running broker is not asked; built-in rules are read from its store.
import { Console, Data, Effect } from "effect"
import { AddressRange } from "../access/rules/AddressRange.ts"
import { awaited } from "../access/rules/AskedRules.ts"
import { brokersOwn } from "../access/rules/Authorization.ts"
import { makeRulesReaderAlone } from "../access/rules/makeRulesReader.ts"
import { Permissions } from "../access/rules/Permissions.ts"
import type { Action } from "../access/rules/Rule.ts"
import type { LoadedSettings } from "../config/loadSettings.ts"
import { isSystemTopic, parseSharedFilter, validateTopicFilter, validateTopicName } from "../mqtt/Topic.ts"
import { ExitCode, exitWith } from "../terminal/Exit.ts"
import { readBuiltInRules } from "./readBuiltInRules.ts"

export interface Question {
  readonly client: string
  readonly user: string | undefined
  readonly address: string
  readonly listener: string
  readonly certificateName: string | undefined
  readonly qos: number
  readonly retain: boolean
  readonly action: Action
  readonly topic: string
}

/** No client could send this request, for example because the topic is invalid. */
export class QuestionInvalid extends Data.TaggedError("QuestionInvalid")<{ readonly error: string }> {}

const errorOf = ({ action, address, topic }: Question): string | undefined => {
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

export const aclTest = Effect.fnUntraced(function* ({ settings }: LoadedSettings, question: Question) {
  const error = errorOf(question)
  if (error !== undefined) return yield* new QuestionInvalid({ error })
  const readRules = yield* makeRulesReaderAlone
  const authorization = yield* readRules(settings).pipe(
    Effect.catchTag("RulesInvalid", ({ exitCode, errors }) => exitWith(exitCode, errors))
  )
  const kept = yield* Effect.catch(
    readBuiltInRules(settings),
    ({ message }) => exitWith(ExitCode.InputOutput, [`emqttd: ${message}`])
  )
  const permissions = new Permissions({ authorization: authorization.replacing(kept) }, {
    clientId: question.client,
    userName: question.user,
    address: question.address,
    listener: question.listener,
    certificateName: question.certificateName,
    superuser: false
  }, 0)
  const ask = () =>
    question.action === "publish" && isSystemTopic(question.topic)
      ? brokersOwn
      : question.action === "publish"
      ? permissions.publish(question.topic, question.qos, question.retain)
      : permissions.subscribe(question.topic, question.qos)
  let decision = ask()
  while (decision === awaited) {
    yield* Effect.callback<void>((resume) => Effect.sync(permissions.fetch(() => resume(Effect.void))))
    decision = ask()
  }
  const { allowed, by } = decision
  yield* Console.log(`${allowed ? "allow" : "deny"}: ${by}`)
  if (!allowed) return yield* exitWith(ExitCode.Denied, [])
}, Effect.scoped)
