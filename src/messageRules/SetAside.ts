// Results that a sink refuses for good, for example because a value does not fit its column. They are kept in the store,
// so that an operator can look at them, mend the cause and try them again. Invariant: each rule has a limited number of
// them; the oldest one goes first.
import { Buffer } from "node:buffer"
import type { Journal } from "../store/Journal.ts"
import { type Envelope, envelopeOf } from "./Envelope.ts"
import { isMap, jsonOf, parseJson, textOf } from "./sql/Value.ts"

export const setAsideKind = "set aside"

export interface RefusedResult {
  readonly result: Envelope
  readonly reason: string
  /** In ms since 1970. */
  readonly at: number
}

/** For each rule. */
const most = 10_000

export class SetAside {
  private readonly journal: Pick<Journal, "putRecord" | "deleteRecord">
  private readonly byRule = new Map<string, Map<string, RefusedResult>>()
  constructor(journal: Pick<Journal, "putRecord" | "deleteRecord">) {
    this.journal = journal
  }

  of(rule: string): ReadonlyArray<RefusedResult> {
    return [...this.byRule.get(rule)?.values() ?? []]
  }

  count(rule: string): number {
    return this.byRule.get(rule)?.size ?? 0
  }

  /** Returns the number of older results that had to go for it. */
  add(rule: string, refused: RefusedResult): number {
    const { at, reason, result } = refused
    const value = Buffer.from(jsonOf({ at, reason, result: { ...result } }))
    this.journal.putRecord(setAsideKind, `${rule}/${result.id}`, value)
    return this.keep(rule, refused)
  }

  private keep(rule: string, refused: RefusedResult): number {
    let results = this.byRule.get(rule)
    if (results === undefined) this.byRule.set(rule, results = new Map())
    results.set(refused.result.id, refused)
    const [oldest] = results.keys()
    if (results.size <= most || oldest === undefined) return 0
    this.remove(rule, oldest)
    return 1
  }

  remove(rule: string, id: string): void {
    if (this.byRule.get(rule)?.delete(id) === true) this.journal.deleteRecord(setAsideKind, `${rule}/${id}`)
  }

  /** At the start of the broker, for each record of `setAsideKind`. */
  restore(key: string, value: Uint8Array): void {
    const found = parseJson(Buffer.from(value).toString("utf8")) ?? null
    if (!isMap(found)) return
    const { at, reason, result = null } = found
    this.keep(key.slice(0, key.indexOf("/")), {
      at: typeof at === "number" ? at : 0,
      reason: textOf(reason ?? null),
      result: { ...envelopeOf(result), hops: 0 }
    })
  }
}
