// The dead letter queue: results that a sink refuses permanently, for example because a value does not fit its column.
// They are kept in the store, so that an operator can look at them, fix the cause and try them again. Each message rule
// has a limited number of them; the oldest one goes first.
import { Buffer } from "node:buffer"
import { getOrInsert, increment, sumOf } from "../../base/std/collections.ts"
import type { SetAside } from "../../manage/feature/SetAside.ts"
import type { Journal } from "../../store/Journal.ts"
import { deadLetterKind } from "../../store/StoredState.ts"
import { type Envelope, envelopeOf, storedForm, storedJson, storedRecord } from "./Envelope.ts"
import type { MessageRuleSettings } from "./settings/messageRules.ts"
import { isMap, textOf } from "./sql/Value.ts"

export const ruleOfKey = (key: string): string => key.slice(0, key.indexOf("/"))

export interface RefusedResult {
  readonly result: Envelope
  readonly reason: string
  /** In ms since 1970. */
  readonly at: number
}

type RuleLimits = Pick<MessageRuleSettings, "name" | "setAsideBytes" | "setAsideMessages">

const recordOf = (rule: string, { at, reason, result }: RefusedResult) => ({
  key: `${rule}/${result.id}`,
  value: Buffer.from(storedJson({ at, reason, result: storedForm(result) }))
})

export class DeadLetters {
  private readonly journal: Pick<Journal, "putRecord" | "deleteRecord">
  private readonly byRule = new Map<string, Map<string, RefusedResult & { readonly bytes: number }>>()
  private readonly bytesByRule = new Map<string, number>()

  constructor(journal: Pick<Journal, "putRecord" | "deleteRecord">) {
    this.journal = journal
  }

  of(rule: string): ReadonlyArray<RefusedResult> {
    return [...this.byRule.get(rule)?.values() ?? []]
  }

  count(rule: string): number {
    return this.byRule.get(rule)?.size ?? 0
  }

  /** For the list of all dead letters. */
  contentOf(rule: string, jsonOf: (refused: RefusedResult) => string): Pick<SetAside, "bytes" | "messages"> {
    const messageOf = (refused: RefusedResult) => {
      const { at, reason: error, result: { clientId, id, topic } } = refused
      return { id, at, error, topic, publisher: clientId, content: () => jsonOf(refused) }
    }
    return { bytes: this.bytesByRule.get(rule) ?? 0, messages: () => this.of(rule).map(messageOf) }
  }

  get size(): number {
    return sumOf(this.byRule.values(), ({ size }) => size)
  }

  *records() {
    for (const [rule, results] of this.byRule) {
      for (const [id, one] of results) yield { rule, id, ...recordOf(rule, one) }
    }
  }

  /** Takes a record of another node, also above the limits. Returns false if it is damaged. */
  receive(key: string, value: Uint8Array): boolean {
    this.journal.putRecord(deadLetterKind, key, value)
    return this.restore(key, value)
  }

  /** Returns the number of older results that were dropped to make room. */
  add(limits: RuleLimits, refused: RefusedResult): number {
    const { name: rule } = limits
    const { key, value } = recordOf(rule, refused)
    this.journal.putRecord(deadLetterKind, key, value)
    this.keep(rule, refused, value.length)
    const excess = this.excessOver(limits)
    let left = excess
    for (const oldest of this.byRule.get(rule)?.keys() ?? []) {
      if (left-- === 0) break
      this.remove(rule, oldest)
    }
    return excess
  }

  /** The number of results that these limits have no room for. */
  excessOver({ name: rule, setAsideBytes, setAsideMessages }: RuleLimits): number {
    let [count, bytes] = [this.count(rule), this.bytesByRule.get(rule) ?? 0]
    for (const oldest of this.byRule.get(rule)?.values() ?? []) {
      if (count <= setAsideMessages && bytes <= setAsideBytes) break
      count--
      bytes -= oldest.bytes
    }
    return this.count(rule) - count
  }

  private keep(rule: string, refused: RefusedResult, bytes: number): void {
    const results = getOrInsert(this.byRule, rule, () => new Map())
    increment(this.bytesByRule, rule, bytes - (results.get(refused.result.id)?.bytes ?? 0))
    results.set(refused.result.id, { ...refused, bytes })
  }

  /** Removes the results that were refused until this time. Returns their number. */
  discard(rule: string, until = Infinity): number {
    const refused = this.of(rule).filter(({ at }) => at <= until)
    for (const { result } of refused) this.remove(rule, result.id)
    return refused.length
  }

  remove(rule: string, id: string): void {
    const found = this.byRule.get(rule)?.get(id)
    if (found === undefined) return
    this.byRule.get(rule)?.delete(id)
    increment(this.bytesByRule, rule, -found.bytes)
    this.journal.deleteRecord(deadLetterKind, `${rule}/${id}`)
  }

  /** Takes a stored record of `deadLetterKind`. Returns false if it is damaged, and deletes it. */
  restore(key: string, value: Uint8Array): boolean {
    const { at, reason = null, result: stored = null } = storedRecord(value) ?? {}
    const result = envelopeOf(isMap(stored) ? { ...stored, hops: 0 } : null)
    if (result === undefined) {
      this.journal.deleteRecord(deadLetterKind, key)
      return false
    }
    const refused = { at: typeof at === "number" ? at : 0, reason: textOf(reason), result }
    this.keep(ruleOfKey(key), refused, value.length)
    return true
  }
}
