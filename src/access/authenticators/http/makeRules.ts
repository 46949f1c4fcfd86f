// The source "http" of access rules: asks the service of `[auth_http]` about each action, topic, QoS and RETAIN, with
// acl_req as in the original emqttd. All clients share one. If the service does not respond, `auth_http.acl_on_failure`
// decides, and this decision is not kept. A client has only a few requests at a time.
import { Effect } from "effect"
import { InputError } from "../../../base/std/InputError.ts"
import { authenticatorFailing } from "../../alerts.ts"
import type { RulesFactory } from "../../authentication/AuthenticatorFactory.ts"
import { headersOf, makeHttpBackend } from "../../http/HttpBackend.ts"
import type { AskedSource, FetchedDecision, RuleQuestion } from "../../rules/AskedRules.ts"
import type { Decision, Subject } from "../../rules/Rule.ts"
import { applicantOf, CurrentApplicant } from "../../whenAdmitted.ts"
import { verdictOf } from "./httpResponse.ts"
import { placeholdersOfAction, RequestTemplate } from "./RequestTemplate.ts"

/** The highest number of requests at a time for one client, for the filters of a SUBSCRIBE. */
const atATime = 4

const decided = (allowed: boolean, by: string): Decision => ({ allowed, file: undefined, line: 0, by })

const decisions: { readonly [Result in "allow" | "deny" | "ignore"]: Decision | undefined } = {
  allow: decided(true, "http"),
  deny: decided(false, "http"),
  ignore: undefined
}
const failureDecision: Decision = {
  ...decided(false, `http cannot respond (auth_http.acl_on_failure = "deny")`),
  sourceFailed: true
}
const notInPath = decided(false, "http: a name or topic that cannot stand in the path")

const valuesOf = (subject: Subject, { action, qos, retain, topic }: RuleQuestion) => ({
  clientId: subject.clientId,
  userName: subject.userName,
  address: subject.address,
  listener: subject.listener,
  certificateName: subject.certificateName,
  topic,
  // These numbers are those of the original emqttd.
  access: action === "subscribe" ? "1" : "2",
  qos: String(qos),
  retain: String(retain)
})

export const makeRules: RulesFactory = Effect.fnUntraced(function* ({ auth_http: settings, authorization }, parts) {
  const { aclOnFailure, aclReq: url, aclReqMethod: method, aclReqParams: params } = settings
  if (url === "") return yield* Effect.fail([`auth_http.acl_req: needed by authorization.sources { type = "http" }`])
  const template = RequestTemplate.parse({ url, method, params }, headersOf(settings), placeholdersOfAction)
  if (template instanceof InputError) return yield* Effect.fail([`auth_http.acl_req: ${template.reason}`])
  const backend = yield* Effect.mapError(makeHttpBackend(settings, parts), (error) => [error])

  const failed = (reason: string): FetchedDecision => {
    parts.log.warning(
      "access rules: no response",
      { source: "http", reason, acl_on_failure: aclOnFailure },
      authenticatorFailing
    )
    return { decision: aclOnFailure === "deny" ? failureDecision : undefined, keeps: false, hasFailed: true }
  }
  const ask = (subject: Subject, question: RuleQuestion): Effect.Effect<FetchedDecision> =>
    Effect.suspend(() => {
      const request = template.fill(valuesOf(subject, question))
      if (request === undefined) return Effect.succeed({ decision: notInPath, keeps: true })
      // A packet has no time-out, and a refusal would deny it. So it waits for its turn however long that takes.
      return Effect.match(Effect.provideService(backend.send(request), CurrentApplicant, applicantOf(subject)), {
        onFailure: ({ message }) => failed(message),
        onSuccess: (response): FetchedDecision => {
          const verdict = verdictOf(response, "", settings.responseFormat)
          if (verdict instanceof InputError) return failed(`auth_http: ${verdict.reason}`)
          return { decision: decisions[verdict.result], keeps: true }
        }
      })
    }).pipe(
      // The client waits for a response, so a defect has to give one too.
      Effect.catchDefect((defect) => Effect.sync(() => failed(`internal error: ${String(defect)}`)))
    )

  return {
    file: "http",
    cacheSize: authorization.cacheSize,
    cacheMillis: authorization.cacheTtlMillis,
    now: parts.now,
    fetch: (subject, questions, onResult, done) => {
      const each = Effect.forEach(
        questions,
        (question) => Effect.map(ask(subject, question), (result) => onResult(question, result)),
        { concurrency: atATime, discard: true }
      )
      return parts.fork(Effect.map(each, done))
    }
  } satisfies AskedSource
})
