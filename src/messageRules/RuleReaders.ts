// Reads the sessions of one message rule. Its own session gets the new results. Other sessions come from a node that
// has left the cluster, or from a former name of this node. Invariant: every session of the rule that is on this node
// is read until it is empty.
import { Effect } from "effect"
import { ruleClientId } from "../config/ruleNames.ts"
import type { MessageRuleSettings } from "../config/Settings.ts"
import type { Supervisor } from "../otp/Supervisor.ts"
import { type ReaderParts, ResultReader } from "./ResultReader.ts"
import type { RuleSessions } from "./RuleSessions.ts"

export interface RuleReadersParts extends Pick<ReaderParts, "damaged" | "services" | "sessions" | "take" | "window"> {
  readonly rule: MessageRuleSettings
  readonly topicFilters: ReadonlyArray<string>
  readonly ruleSessions: RuleSessions
  readonly supervisor: Supervisor
}

/** A session that gets no new results ends after this time without a reader. */
export const retiredMillis = 7 * 24 * 3_600_000
const lookMillis = 1_000

let serial = 0

export class RuleReaders {
  /**
   * The client id of the rule's own session. Each node has one, because it runs the rules on the messages of its own
   * publishers.
   */
  clientId: string
  readonly parts: RuleReadersParts
  private readonly readers = new Map<string, ResultReader>()
  private timer: ReturnType<typeof setInterval> | undefined

  /** `former` has the readers of this rule from before a reload. */
  constructor(parts: RuleReadersParts, former: RuleReaders | undefined) {
    this.parts = parts
    this.clientId = former?.parts.rule.keep === parts.rule.keep ? former.clientId : this.firstClientId
  }

  private get firstClientId(): string {
    const { rule: { keep, name }, services } = this.parts
    return ruleClientId(name, keep, services.settings.node.name)
  }

  /** Finishes when the rule's own session has its subscriptions, or is not available. */
  get start(): Effect.Effect<void> {
    return Effect.callback<void>((resume) => {
      this.timer = setInterval(() => this.look(), lookMillis)
      this.parts.ruleSessions.get(this.clientId)?.outliveReader()
      this.readOwn(() => resume(Effect.void))
    }).pipe(Effect.andThen(Effect.sync(() => this.readInherited())))
  }

  /** Opens no more sessions. The readers stay attached until others take their sessions over, or until `stop`. */
  retire(): void {
    clearInterval(this.timer)
    this.timer = undefined
  }

  stop(): void {
    this.retire()
    for (const reader of this.readers.values()) reader.stop()
    this.readers.clear()
  }

  private look(): void {
    const { ruleSessions } = this.parts
    if (!this.readers.has(this.clientId)) {
      // This node may be leaving its cluster. If it used the same client id again, it would fetch the results back from
      // other nodes.
      if (ruleSessions.get(this.clientId) === undefined) this.clientId = `${this.firstClientId}:${Date.now()}`
      this.readOwn(() => {})
    }
    this.readInherited()
  }

  /** These results are older than those of the rule's own session, so a start reads them at once. */
  private readInherited(): void {
    const { rule, ruleSessions } = this.parts
    for (const { clientId, expiryMillis, owed, ruleName } of ruleSessions.all()) {
      if (ruleName !== rule.name || clientId === this.clientId) continue
      const reader = this.readers.get(clientId)
      if (owed === 0 && expiryMillis !== Infinity) {
        reader?.stop()
        this.readers.delete(clientId)
      } else if (reader === undefined) {
        this.read({ clientId, subscriptions: [], expiryMillis: retiredMillis, opened: () => {} })
      }
    }
  }

  private readOwn(opened: () => void): void {
    const { rule: { keep }, topicFilters } = this.parts
    this.read({
      clientId: this.clientId,
      subscriptions: topicFilters.map((filter) => ({
        topicFilter: `$local/${filter}`,
        qos: 2,
        noLocal: false,
        retainAsPublished: true,
        retainHandling: 2
      })),
      expiryMillis: keep ? Infinity : 0,
      opened
    })
  }

  private read(session: Pick<ReaderParts, "clientId" | "expiryMillis" | "opened" | "subscriptions">): void {
    const { rule, services, supervisor } = this.parts
    const { clientId, opened } = session
    let hasEnded = false
    const ended = (reason: string): void => {
      hasEnded = true
      this.readers.delete(clientId)
      opened()
      if (this.timer === undefined) return
      services.log.warning("message rule: its session is not available", { rule: rule.name, reason })
    }
    const reader = new ResultReader({ ...this.parts, ...session, userName: "", ended })
    if (hasEnded) return
    this.readers.set(clientId, reader)
    supervisor.startChild({ id: `${clientId} ${++serial}`, kind: "worker", restart: "temporary", start: reader })
  }
}
