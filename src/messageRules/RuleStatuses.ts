// Collects the status of each message rule from its counters, its sessions and its refused results.
import { Effect } from "effect"
import { ruleZone } from "../config/ruleNames.ts"
import { WaitingMessages } from "../consumer/WaitingMessages.ts"
import type { ZoneDrops } from "../session/outgoing/ZoneDrops.ts"
import type { DeadLetters } from "./DeadLetters.ts"
import type { RuleSession } from "./RuleSession.ts"
import type { RuleSessions } from "./RuleSessions.ts"
import type { RuleState, RuleStatus } from "./RuleStatus.ts"
import type { RunningRule } from "./RunningRule.ts"

export interface RuleHealth {
  readonly rule: RunningRule
  /** Why the sink fails. Undefined while it works. */
  sinkError: string | undefined
  /** The words of the sink about its failure. */
  response?: string | undefined
  /** The end of the pause after a failure, as a time of `performance.now()`. */
  retryAt?: number
  error: string | undefined
}

const storePatienceMillis = 1_000

const stateOf = ({ error, rule, sinkError }: RuleHealth): RuleState => {
  if (error !== undefined) return "faulty"
  if (!rule.settings.enabled) return "disabled"
  return sinkError === undefined ? "running" : "troubled"
}

export class RuleStatuses {
  private readonly sessions: RuleSessions
  private readonly deadLetters: DeadLetters
  private readonly drops: ZoneDrops
  private readonly waiting = new WeakMap<RuleSession, WaitingMessages>()

  constructor(sessions: RuleSessions, deadLetters: DeadLetters, drops: ZoneDrops) {
    this.sessions = sessions
    this.deadLetters = deadLetters
    this.drops = drops
  }

  /** Reads the ages of the results that wait in the store. */
  get readWaiting(): Effect.Effect<void> {
    const reads = this.sessions.all().map((session) => this.waitingIn(session).read(session))
    return Effect.all(reads, { concurrency: "unbounded", discard: true }).pipe(
      Effect.timeoutOption(storePatienceMillis),
      Effect.asVoid
    )
  }

  private waitingIn(session: RuleSession): WaitingMessages {
    const waiting = this.waiting.get(session) ?? new WaitingMessages()
    this.waiting.set(session, waiting)
    return waiting
  }

  of(health: RuleHealth): RuleStatus {
    const { response, error, rule: { notices, settings: { name, sink }, tally, warnings }, sinkError } = health
    const waiting = this.sessions.all().filter(({ ruleName }) => ruleName === name)
      .map((session) => this.waitingIn(session).look(session))
    const ages = waiting.flatMap(({ oldestMillis }) => oldestMillis ?? [])
    const retryMillis = (health.retryAt ?? 0) - performance.now()
    const { discarded, tooLarge, ...counts } = tally
    return {
      name,
      state: stateOf(health),
      reason: error ?? sinkError ?? "",
      sink,
      sinkResponse: response,
      retryMillis: retryMillis > 0 ? retryMillis : undefined,
      warnings,
      ...counts,
      unreadable: notices.unreadable,
      lastUnreadable: notices.lastUnreadable,
      deadLetters: this.deadLetters.count(name),
      dropped: {
        ...this.drops.of(ruleZone(name)),
        ...(discarded === 0 ? {} : { discarded }),
        ...(tooLarge === 0 ? {} : { too_large: tooLarge })
      },
      stored: waiting.reduce((sum, { queuedMessages }) => sum + queuedMessages, 0),
      storedBytes: waiting.reduce((sum, { queuedBytes }) => sum + queuedBytes, 0),
      oldestMillis: ages.length === 0 ? undefined : Math.max(...ages)
    }
  }
}
