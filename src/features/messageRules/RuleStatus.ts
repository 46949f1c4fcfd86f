// The status of a message rule, for `emqttd ctl message-rules`, the HTTP API and the metrics.
import type { Effect } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import { awaitReads, WaitingMessages } from "../../broker/consumer/WaitingMessages.ts"
import type { KeptQueues } from "../../broker/session/KeptQueues.ts"
import type { ZoneDrops } from "../../broker/session/outgoing/ZoneDrops.ts"
import type { RuleSession, RuleSessions } from "../../broker/session/rules/RuleSession.ts"
import { generationOf, ruleZone } from "../../config/sessionIds.ts"
import type { DeadLetters } from "./DeadLetters.ts"
import type { UnreadableExample } from "./RuleNotices.ts"
import type { RuleTally, RunningRule } from "./RunningRule.ts"

/** "troubled" means that the sink fails and the results wait. "faulty" means that the SQL or a template is wrong. */
export type RuleState = "running" | "troubled" | "disabled" | "faulty"

export interface RuleStatus extends Readonly<Omit<RuleTally, "discarded" | "loops" | "tooLarge">> {
  readonly name: string
  readonly state: RuleState
  /** Why it is in this state, in words. "" = running. */
  readonly reason: string
  /** The words of the sink about its failure. They may quote payloads. */
  readonly sinkResponse: string | undefined
  /** The sink is tried again within this time. Undefined unless the rule backs off after a failure. */
  readonly retryMillis: number | undefined
  readonly lastError: RunningRule["lastError"]
  readonly writtenPerSecond: number
  /** The warnings about the rule, one line each. */
  readonly warnings: ReadonlyArray<string>
  /** If both are "", the results are published again. */
  readonly sink: string
  readonly channel: string
  readonly deadLetters: number
  /** Messages that the rule could not read as JSON. */
  readonly unreadable: number
  readonly lastUnreadable: UnreadableExample | undefined
  /** The number of results that the rule's session has dropped, by reason. */
  readonly dropped: Readonly<Record<string, number>>
  /** Results that wait for the sink. */
  readonly stored: number
  readonly storedBytes: number
  /** The age of the oldest of them in ms. Undefined: there is none, or it is not known. */
  readonly oldestMillis: number | undefined
}

export interface RuleHealth {
  readonly rule: RunningRule
  /** Why the sink fails. Undefined while it works. */
  sinkError?: string | undefined
  /** Only a rule with `notify` has it. */
  notices?: { readonly error: string | undefined } | undefined
  response?: string | undefined
  /** The end of the back-off after a failure, as a time of `performance.now()`. */
  retryAt?: number
  error?: string
}

const stateOf = ({ error, rule }: RuleHealth, sinkError: string | undefined): RuleState => {
  if (error !== undefined) return "faulty"
  if (!rule.settings.enabled) return "disabled"
  return sinkError === undefined ? "running" : "troubled"
}

/** Collects the status of each message rule from its counters, its sessions and its dead letters. */
export class RuleStatuses {
  private readonly sessions: RuleSessions
  private readonly deadLetters: DeadLetters
  private readonly drops: ZoneDrops
  private readonly kept: KeptQueues
  private readonly waiting = new WeakMap<RuleSession, WaitingMessages>()

  constructor(sessions: RuleSessions, deadLetters: DeadLetters, drops: ZoneDrops, kept: KeptQueues) {
    this.kept = kept
    this.sessions = sessions
    this.deadLetters = deadLetters
    this.drops = drops
  }

  /** Reads the ages of the results that wait in the store. */
  get readWaiting(): Effect.Effect<void> {
    return awaitReads(this.sessions.all().map((session) => this.waitingIn(session).read(session)))
  }

  private waitingIn(session: RuleSession): WaitingMessages {
    const waiting = this.waiting.get(session) ?? new WaitingMessages()
    this.waiting.set(session, waiting)
    return waiting
  }

  of(health: RuleHealth): RuleStatus {
    const { response, error, rule: { notices, settings: { name, notify, sink }, tally, warnings } } = health
    const sinkError = health.sinkError ?? health.notices?.error
    const waiting = this.sessions.all().filter(({ clientId, ruleName }) =>
      ruleName === name && !this.kept.isKept(ruleZone(name), generationOf(clientId))
    )
      .map((session) => this.waitingIn(session).look(session))
    const ages = waiting.flatMap(({ oldestMillis }) => oldestMillis ?? [])
    const retryMillis = (health.retryAt ?? 0) - performance.now()
    const { discarded, loops, tooLarge, ...counts } = tally
    return {
      name,
      state: stateOf(health, sinkError),
      reason: error ?? sinkError ?? "",
      sink,
      channel: notify,
      sinkResponse: response,
      retryMillis: retryMillis > 0 ? retryMillis : undefined,
      lastError: health.rule.lastError,
      writtenPerSecond: health.rule.rate.take(tally.written, performance.now()),
      warnings,
      ...counts,
      unreadable: notices.unreadable,
      lastUnreadable: notices.lastUnreadable,
      deadLetters: this.deadLetters.count(name),
      dropped: {
        ...this.drops.of(ruleZone(name)),
        ...(discarded === 0 ? {} : { discarded }),
        ...(loops === 0 ? {} : { loop: loops }),
        ...(tooLarge === 0 ? {} : { too_large: tooLarge })
      },
      stored: sumOf(waiting, ({ queuedMessages }) => queuedMessages),
      storedBytes: sumOf(waiting, ({ queuedBytes }) => queuedBytes),
      oldestMillis: ages.length === 0 ? undefined : Math.max(...ages)
    }
  }
}
