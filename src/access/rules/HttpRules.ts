// The source "http" of access rules: asks the service of `[auth_http]` about each action, topic, QoS and RETAIN, with
// acl_req as in the original emqttd. All clients share one. If the service does not respond, `auth_http.acl_on_failure`
// decides, and this decision is not kept. A client has only a few requests at a time.
import { Effect } from "effect"
import type { AuthHttpSettings, AuthorizationSettings } from "../../config/Settings.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { InputError } from "../../std/InputError.ts"
import { headersOf, type HttpBackend, makeHttpBackend } from "../http/HttpBackend.ts"
import { verdictOf } from "../http/httpResponse.ts"
import { placeholdersOfAction, RequestTemplate } from "../http/RequestTemplate.ts"
import type { AskedSource, FetchedDecision, RuleQuestion } from "./AskedRules.ts"
import type { Decision, Subject } from "./Rule.ts"

/** The highest number of requests at a time for one client, for the filters of a SUBSCRIBE. */
const atATime = 4

/** The parts of the node that a rule source may use. */
export interface SourceParts {
  readonly log: EventLog
  readonly counters: Counters
  readonly now: () => number
  /** Runs the effect in the background and returns a function that stops it. */
  readonly fork: (effect: Effect.Effect<void>) => () => void
}

export interface HttpRulesOptions {
  readonly backend: HttpBackend
  readonly template: RequestTemplate
  readonly onFailure: AuthHttpSettings["aclOnFailure"]
  readonly caching: Pick<AuthorizationSettings, "cacheSize" | "cacheTtlMillis">
  readonly parts: SourceParts
}

export class HttpRules implements AskedSource {
  readonly file = "http"
  readonly cacheSize: number
  readonly cacheMillis: number
  private readonly options: HttpRulesOptions

  constructor(options: HttpRulesOptions) {
    this.options = options
    this.cacheSize = options.caching.cacheSize
    this.cacheMillis = options.caching.cacheTtlMillis
  }

  now(): number {
    return this.options.parts.now()
  }

  fetch(
    subject: Subject,
    questions: ReadonlyArray<RuleQuestion>,
    onResult: (question: RuleQuestion, response: FetchedDecision) => void,
    done: () => void
  ): () => void {
    const each = Effect.forEach(
      questions,
      (question) => Effect.map(this.ask(subject, question), (result) => onResult(question, result)),
      { concurrency: atATime, discard: true }
    )
    return this.options.parts.fork(Effect.map(each, done))
  }

  private ask(subject: Subject, question: RuleQuestion): Effect.Effect<FetchedDecision> {
    return Effect.suspend(() => {
      const request = this.options.template.fill(valuesOf(subject, question))
      if (request === undefined) return Effect.succeed({ decision: notInPath, keeps: true })
      return Effect.match(this.options.backend.send(request), {
        onFailure: ({ message }) => this.failed(message),
        onSuccess: (response): FetchedDecision => {
          const verdict = verdictOf(response)
          if (verdict instanceof InputError) return this.failed(`auth_http: ${verdict.reason}`)
          return { decision: decisions[verdict.result], keeps: true }
        }
      })
    }).pipe(
      // The client waits for a response, so a defect has to give one too.
      Effect.catchDefect((defect) => Effect.sync(() => this.failed(`internal error: ${String(defect)}`)))
    )
  }

  private failed(reason: string): FetchedDecision {
    const { onFailure, parts } = this.options
    parts.log.warning("access rules: no response", { source: this.file, reason, acl_on_failure: onFailure })
    return { decision: onFailure === "deny" ? failureDecision : undefined, keeps: false }
  }
}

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

export const makeHttpRules = Effect.fnUntraced(function* (
  settings: AuthHttpSettings,
  authorization: AuthorizationSettings,
  parts: SourceParts
) {
  const { aclOnFailure, aclReq: url, aclReqMethod: method, aclReqParams: params } = settings
  const template = RequestTemplate.parse({ url, method, params }, headersOf(settings), placeholdersOfAction)
  if (template instanceof InputError) return yield* Effect.fail(`auth_http.acl_req: ${template.reason}`)
  const backend = yield* makeHttpBackend(settings, parts)
  return new HttpRules({ backend, template, onFailure: aclOnFailure, caching: authorization, parts })
})
