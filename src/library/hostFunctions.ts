// Makes parts of the broker from the host program's functions `authenticate`, `authorize` and `onMessage`.
import { Effect, Predicate } from "effect"
import { Buffer } from "node:buffer"
import {
  allow,
  type Authenticator,
  type AuthResult,
  type Credentials as Claims,
  deny,
  ignore
} from "../access/authentication/Authenticator.ts"
import { type AskedSource, awaited, type FetchedDecision, type RuleQuestion } from "../access/rules/AskedRules.ts"
import type { Decision, Subject } from "../access/rules/Rule.ts"
import { withTenant } from "../access/tenants/namedTenant.ts"
import { byLibrary } from "../access/tenants/sourceGrants.ts"
import { withOwnBytes } from "../features/plugins/batch.ts"
import { type MessageInput, type Outcome, pass } from "../features/plugins/calls.ts"
import { HookMessage } from "../features/plugins/HookMessage.ts"
import type { PluginHost } from "../features/plugins/HostedPlugin.ts"
import type { Message } from "../features/plugins/PluginApi.ts"
import { readOutcome, shown } from "../features/plugins/readOutcome.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import { brokerError, type Calls } from "./Calls.ts"
import type { AccessRequest, Credentials } from "./LibraryApi.ts"

/**
 * Makes `authenticate` the first authenticator of each chain. Only true, or an object with a user name and no unknown
 * key, lets a client in.
 */
export const functionAuthenticator = (
  authenticate: (credentials: Credentials) => unknown,
  calls: Calls
): Authenticator => ({
  name: byLibrary,
  cacheable: false,
  check: (claims) => {
    const result = calls.ask({
      name: "authenticate",
      call: () => authenticate(credentialsOf(claims)),
      read: (result) => resultOf(result, claims),
      otherwise: deny(ReasonCode.ServerUnavailable, "authenticate has failed")
    })
    return result instanceof Promise ? Effect.promise(() => result) : result
  }
})

const credentialsOf = ({ address, certificateName, clientId, listener, password, userName }: Claims): Credentials => {
  const passwordBytes = password === undefined ? undefined : Buffer.from(password)
  return {
    clientId,
    userName,
    // Without a text here, `password === passwords.get(userName)` would be true for an unknown user without one.
    password: passwordBytes?.toString() ?? "",
    passwordBytes,
    address,
    listener,
    certificateName
  }
}

const resultOf = (result: unknown, claims: Claims): AuthResult => {
  if (result === undefined) return ignore
  if (result === true) return { ...allow, userName: claims.userName }
  if (result === false) {
    const reasonCode = claims.userName === undefined ? ReasonCode.NotAuthorized : ReasonCode.BadUserNameOrPassword
    return deny(reasonCode, "authenticate has returned false")
  }
  const fields = Predicate.isObject(result) ? result : {}
  const { superuser = false, tenant, userName, ...others } = fields
  if (typeof userName === "string" && typeof superuser === "boolean" && Object.keys(others).length === 0) {
    // A look-up that has found nothing must not make the client one of the operator.
    if (!("tenant" in fields)) return { ...allow, userName, superuser }
    return withTenant({ ...allow, userName, superuser }, [tenant], "authenticate", undefined)
  }
  throw new TypeError(`it has returned ${kindOf(result)} instead of true, false, undefined or { userName, superuser }`)
}

/** A value could be the password, as after `return isKnown && password`. */
const kindOf = (result: unknown): string =>
  Predicate.isObject(result)
    ? `{ ${Object.entries(result).map(([key, value]) => `${key}: ${typeof value}`).join(", ")} }`
    : result === null
    ? "null"
    : `a ${typeof result}`

const denied: Decision = { allowed: false, file: undefined, line: 0, by: "authorize" }
const sourceFailed: Decision = { ...denied, by: "authorize has failed", sourceFailed: true }

const decisionOf = (result: unknown): Decision | undefined => {
  if (typeof result === "boolean") return result ? undefined : denied
  throw new TypeError(`it has returned ${shown(result)} instead of true or false`)
}

/**
 * Makes the host program's function `authorize` the first source of access rules. True leaves the decision to the other
 * sources, so the function can only take rights away. No result is kept. A change in the host program holds
 * from the next packet on.
 */
export class FunctionRules implements AskedSource {
  readonly file = "authorize"
  readonly cacheSize = 0
  readonly cacheMillis = 0
  readonly now = () => performance.now()
  private readonly authorize: (request: AccessRequest) => unknown
  private readonly calls: Calls
  private readonly promised = new WeakMap<RuleQuestion, Promise<Decision | undefined>>()

  constructor(authorize: (request: AccessRequest) => unknown, calls: Calls) {
    this.authorize = authorize
    this.calls = calls
  }

  decideNow(
    { address = "", clientId, listener = "", userName }: Subject,
    question: RuleQuestion
  ): Decision | undefined {
    const { authorize } = this
    const { action, qos, retain, topic } = question
    const call = () => authorize({ clientId, userName, address, listener, action, topic, qos, retain })
    const result = this.calls.ask({ name: "authorize", call, read: decisionOf, otherwise: sourceFailed })
    if (!(result instanceof Promise)) return result
    this.promised.set(question, result)
    return awaited
  }

  fetch(
    _subject: Subject,
    questions: ReadonlyArray<RuleQuestion>,
    onResult: (question: RuleQuestion, result: FetchedDecision) => void,
    done: () => void
  ): () => void {
    let isStopped = false
    void Promise.all(questions.map(async (one) => await (this.promised.get(one) ?? sourceFailed))).then((decisions) => {
      if (isStopped) return
      questions.forEach((question, index) => onResult(question, { decision: decisions[index], keeps: false }))
      done()
    })
    return () => void (isStopped = true)
  }
}

const refused: Outcome = { _tag: "Refuse", reason: "onMessage has failed", reasonCode: undefined, isUndecided: true }

/** The input must have bytes of its own, because the host program may keep or change them. */
export const hostMessage = (input: MessageInput, calls: Calls): Message =>
  new HookMessage(input, (text) => calls.report(brokerError("broker_error", text)))

const outcomeOf = (result: unknown, input: MessageInput): Outcome => {
  const outcome = readOutcome("onMessage", result, input)
  if (outcome._tag === "Failed") throw new TypeError(outcome.reason)
  return outcome
}

/**
 * Makes the host program's function `onMessage` a plugin, which gets each message before the plugins of the directory
 * do. A failure refuses only its own message, whatever `[plugins]` says, and never switches the function
 * off.
 */
export const functionPlugin = (onMessage: (message: Message) => unknown, calls: Calls): PluginHost => ({
  info: { version: "", description: "", topics: [], hooks: ["onMessage"], isOptional: false },
  takesBatches: false,
  drained: Effect.void,
  cancel: () => {},
  ask: (question, done) => {
    // The function may publish and wait for the result. So it must not be asked about the broker's own messages.
    if (question.hook !== "onMessage" || question.input.clientId === "") return done(pass)
    const { input } = withOwnBytes(question)
    const outcome = calls.ask({
      name: "onMessage",
      call: () => onMessage(hostMessage(input, calls)),
      read: (result) => outcomeOf(result, input),
      otherwise: refused
    })
    if (outcome instanceof Promise) void outcome.then(done)
    else done(outcome)
  }
})
