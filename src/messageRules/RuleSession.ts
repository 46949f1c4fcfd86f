// The session of a message rule. It keeps the results of the rule instead of the messages. So what a rule does not want
// is never stored, and its results do not change when they are tried again.
import type { Message } from "../mqtt/Message.ts"
import { Route } from "../router/Route.ts"
import type { Subscription } from "../router/Subscriber.ts"
import { Session, type SessionOwner } from "../session/Session.ts"
import type { SessionServices } from "../session/SessionServices.ts"
import { type Envelope, sealed } from "./Envelope.ts"
import type { RunningRule } from "./RunningRule.ts"

/** The results of a rule for one message. All rules get the same fields. */
export type ResultsOf = (rule: RunningRule, message: Message) => ReadonlyArray<Envelope>

const events: Subscription = {
  topicFilter: "$events",
  filter: "$events",
  group: undefined,
  local: true,
  qos: 1,
  noLocal: false,
  retainAsPublished: false,
  retainHandling: 2,
  subscriptionIdentifier: 0
}

export class RuleSession extends Session {
  /** Undefined: the settings have no such rule any more. */
  private readonly rule: () => RunningRule | undefined
  private readonly resultsOf: ResultsOf

  constructor(
    clientId: string,
    services: SessionServices,
    owner: SessionOwner,
    rule: () => RunningRule | undefined,
    resultsOf: ResultsOf
  ) {
    super(clientId, services, owner)
    this.rule = rule
    this.resultsOf = resultsOf
  }

  override deliver(message: Message, route: Route): void {
    const rule = this.rule()
    if (rule === undefined || !rule.settings.enabled) return
    for (const result of this.resultsOf(rule, message)) this.keep(rule, result, route)
  }

  /** Events do not go through the router, so no client can subscribe to them. */
  deliverEvent(results: (rule: RunningRule) => ReadonlyArray<Envelope>): void {
    const rule = this.rule()
    if (rule === undefined || !rule.settings.enabled) return
    for (const result of results(rule)) this.keep(rule, result, Route.of(this, events, undefined))
  }

  /** Tries a result again that was set aside. */
  again(rule: RunningRule, result: Envelope): void {
    this.keep(rule, result, Route.of(this, events, undefined))
  }

  /** Without this, a session in memory would end when another reader takes it over. That reader sets its expiry again. */
  outliveReader(): void {
    this.expiryMillis = Math.max(1, this.expiryMillis)
  }

  private keep({ settings: { maxAgeMillis } }: RunningRule, result: Envelope, route: Route): void {
    super.deliver(sealed(result, this.services.scheduler.now, maxAgeMillis), route)
  }
}
