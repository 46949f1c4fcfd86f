// Small mocks for what `publish` and a connection work with: a journal without a store, access rules that respond
// when the test says so, and parts that write down the order in which they are called.
import { awaited } from "../../../src/access/rules/AskedRules.ts"
import type { Decision } from "../../../src/access/rules/Rule.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { Observers } from "../../../src/metrics/Observers.ts"
import type { Message } from "../../../src/mqtt/Message.ts"
import { makePublish } from "../../../src/broker/publish/publish.ts"
import { AckMode, type Source } from "../../../src/broker/publish/Source.ts"
import { noRemoteRoutes, type RemoteRoutes } from "../../../src/broker/router/RemoteRoutes.ts"
import { noMarks } from "../../../src/broker/router/Router.ts"
import type { Waiter } from "../../../src/store/Journal.ts"
import { WriteAdmission } from "../../../src/store/WriteAdmission.ts"

export const decision = (allowed: boolean): Decision => ({ allowed, file: undefined, line: 0, by: "the test" })

/** A step that responds later: each topic waits until `respond` is called for it. */
export class SlowRules {
  readonly asked: Array<string> = []
  private readonly results = new Map<string, Decision>()
  private waiting: Array<() => void> = []

  publish(topic: string): Decision {
    const known = this.results.get(topic)
    if (known === undefined) this.asked.push(topic)
    return known ?? awaited
  }

  fetch(done: () => void): () => void {
    this.waiting.push(done)
    return () => {}
  }

  settle(): void {}

  respond(topic: string, allowed = true): void {
    this.results.set(topic, decision(allowed))
    const { waiting } = this
    this.waiting = []
    for (const done of waiting) done()
  }
}

/** A journal whose groups are committed by the test. */
export class FakeJournal {
  batch = 1
  committed = 0
  failing: object | null = null
  readonly lease = { hasLapsed: false }
  readonly admission = Object.defineProperty(
    new WriteAdmission({ batches: {}, outage: this, lease: this.lease, enabled: true } as never),
    "isFull",
    { value: false, writable: true }
  )
  readonly pacing = { pace: () => {}, hurry: () => {}, wait: (waiter: Waiter) => this.wait(waiter) }
  readonly deferred = { defer: () => null }
  readonly retained = { hurry: () => {} }
  readonly withdrawn: Array<unknown> = []
  private changes = 0
  private waiters = new Set<Waiter>()

  record(): number {
    this.changes++
    return this.batch
  }

  beginSpan(): number {
    return this.changes
  }

  isLasting(): boolean {
    return false
  }

  batchOf(span: number): number {
    return span === this.changes ? 0 : this.batch
  }

  wait(waiter: Waiter): void {
    this.waiters.add(waiter)
  }

  withdraw(recorded: unknown): void {
    this.withdrawn.push(recorded)
  }

  /** All that was recorded so far is on disk. */
  commit(): void {
    this.committed = this.batch++
    this.wakeAll()
  }

  wakeAll(): void {
    const { waiters } = this
    this.waiters = new Set()
    for (const waiter of waiters) waiter.wake()
  }
}

export const sourceOf = (given: Partial<Source> = {}): Source => ({
  permissions: { publish: () => decision(true), fetch: () => () => {}, settle: () => {} },
  mountpoint: "",
  ackMode: AckMode.ReasonCode,
  isDurable: false,
  isLocal: false,
  ...given
})

/** `publish` with fakes of its parts. `steps` has what they were asked, in order. */
export const fakePublish = (
  options: { readonly receivers?: number; readonly remote?: Partial<RemoteRoutes> | undefined } = {}
) => {
  const steps: Array<string> = []
  const journal = new FakeJournal()
  const counters = new Counters()
  const log: Array<string> = []
  /** Called by the router for each message. */
  const on: { deliver: (message: Message) => void } = { deliver: () => {} }
  const retainer = {
    isFull: false,
    limit: undefined as string | undefined,
    store: ({ topic }: Message) => {
      steps.push(`retain ${topic}`)
      if (!retainer.isFull) journal.record()
      return !retainer.isFull
    },
    limitFor: () => retainer.limit
  }
  const deliver = (to: string) => (message: Message) => {
    steps.push(`${to} ${message.topic}`)
    on.deliver(message)
    return options.receivers ?? 1
  }
  const router = {
    fullReceiverOf: () => undefined,
    match: () => ({ groups: [], routes: [] }),
    publish: deliver("router"),
    publishHere: deliver("here"),
    marks: noMarks,
    remote: options.remote === undefined ? noRemoteRoutes : { ...noRemoteRoutes, ...options.remote }
  }
  const publish = makePublish({
    router: router as never,
    retainer,
    journal: journal as never,
    counters,
    observers: new Observers(),
    log: { about: (_, __, message) => log.push(message) }
  })
  return { publish, steps, journal, counters, log, on, retainer, router }
}
