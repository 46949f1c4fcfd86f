// Runs the message rules on the messages that the router brings to their sessions. For a large message this can take
// long, so `publish` lets the rules do their work beforehand, in slices, while the publisher waits and others are
// served. A result is counted and stored only when the router delivers its message, however early it was made.
import { Effect, Exit } from "effect"
import { SlicedWork, type Work } from "../../base/otp/inSlices.ts"
import type { MessagePreparer } from "../../broker/publish/MessageHooks.ts"
import { RuleSession } from "../../broker/session/rules/RuleSession.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { Message } from "../../mqtt/Message.ts"
import { MessageColumns } from "./MessageColumns.ts"
import { newMessageId, type Outcome, type RunningRule } from "./RunningRule.ts"
import type { ParsedRule } from "./sql/parseRule.ts"
import { type Columns, JsonMemo } from "./sql/Scope.ts"

/** All rules share the fields of a message, and its parsed payload. */
interface Reading {
  readonly id: string
  readonly message: Message
  readonly columns: Columns
  readonly json: JsonMemo
  /** The work that is done already. A reload gives a changed rule a new key. */
  outcomes: Map<ParsedRule, Outcome> | undefined
}

interface Waiting {
  /** The message as its publisher has it. A plugin may have replaced it with that of `reading`. */
  readonly arrived: Message
  readonly reading: Reading
  readonly task: SlicedWork<void>
  isDone: boolean
  wake: (() => void) | undefined
}

/** A smaller payload has at most 2,000 elements for FOREACH. */
const largePayload = 4096
/** A rule reads about this many bytes of a payload in one step. */
const bytesPerStep = 64

export class RuleRunner implements MessagePreparer {
  /** The number of rules that the message which is being published has passed. */
  hops = 0
  private readonly core: Parts<"currentSettings" | "publish" | "router" | "scheduler">
  private readonly ruleOf: (session: RuleSession) => RunningRule | undefined
  private readonly waiting = new WeakMap<object, Waiting>()
  private last: Reading | undefined

  /** `ruleOf` returns undefined for a session that takes no new results. */
  constructor(core: RuleRunner["core"], ruleOf: RuleRunner["ruleOf"]) {
    this.core = core
    this.ruleOf = ruleOf
  }

  resultsOf(session: RuleSession, message: Message): ReadonlyArray<Message> {
    const rule = this.ruleOf(session)
    if (rule?.isAbout(message) !== true) return []
    const { columns, json, outcomes } = this.readingOf(message)
    const { now } = this.core.scheduler
    const outcome = outcomes?.get(rule.rule)
    if (outcome === undefined) return rule.resultsOf(columns, this.hops, now, json)
    outcomes?.delete(rule.rule)
    return rule.accept(outcome, now)
  }

  /** All rules that match a message run in one call of the router, so only the last message is kept. */
  readingOf(message: Message): Reading {
    if (this.last?.message === message) return this.last
    const { currentSettings: settings, publish, scheduler } = this.core
    const id = message.eventId ?? newMessageId()
    const columns = new MessageColumns(message, {
      id,
      node: settings.node.name,
      formats: publish.hooks,
      timestamp: Math.round(scheduler.clock.toSystemTime(message.receivedAt))
    })
    return this.last = { id, message, columns, json: new JsonMemo(), outcomes: undefined }
  }

  resume(arrived: Message, source: object): Message | undefined {
    const waiting = this.waiting.get(source)
    if (waiting === undefined) return undefined
    this.waiting.delete(source)
    waiting.task.cancel()
    // The access rules may have refused the waiting message. Then this is the publisher's next one.
    if (waiting.arrived !== arrived) return undefined
    this.last = waiting.reading
    return waiting.reading.message
  }

  prepare(message: Message, arrived: Message, source: object): boolean {
    if (message.payloadLength < largePayload) return true
    const { router, scheduler } = this.core
    const rules = new Set(
      router.match(message.topicName).routes
        .flatMap(({ subscriber }) => subscriber instanceof RuleSession ? this.ruleOf(subscriber) ?? [] : [])
        .filter((rule) => rule.isAbout(message))
    )
    if (rules.size === 0) return true
    const reading = this.readingOf(message)
    if (reading.outcomes !== undefined) return true
    const task = new SlicedWork(this.work(reading, rules, this.hops), scheduler, (result) => {
      // After a defect the rule runs again when its message is delivered, and that call reports it.
      if (Exit.isFailure(Effect.runSyncExit(result))) reading.outcomes?.clear()
      waiting.isDone = true
      waiting.wake?.()
    })
    const waiting: Waiting = { arrived, reading, task, isDone: false, wake: undefined }
    task.run()
    if (!waiting.isDone) this.waiting.set(source, waiting)
    return waiting.isDone
  }

  whenPrepared(source: object, done: () => void): (() => void) | undefined {
    const waiting = this.waiting.get(source)
    if (waiting === undefined || waiting.isDone) return undefined
    waiting.wake = done
    return () => waiting.task.cancel()
  }

  private *work(reading: Reading, rules: ReadonlySet<RunningRule>, hops: number): Work<void> {
    const { columns, json, message } = reading
    const outcomes = reading.outcomes = new Map<ParsedRule, Outcome>()
    for (const rule of rules) {
      if (outcomes.size > 0) yield message.payloadLength / bytesPerStep
      outcomes.set(rule.rule, yield* rule.work(columns, hops, this.core.scheduler.now, json))
    }
  }
}
