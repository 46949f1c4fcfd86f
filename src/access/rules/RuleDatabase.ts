// The access rules that the node keeps itself. They are an ordered list in memory. Each rule also has a record in the
// store, with its rank as the key. The rules are read at the start, and the management API changes them.
// Invariants: a rule never changes its number or its content, so an edit makes a new rule. The order in memory is the
// order of the keys. Invalid rules are not added. A rule that gets another rank is written before its former record is
// erased, because other nodes take the records one by one.
import { Result, Schema } from "effect"
import { randomBytes } from "node:crypto"
import { increment } from "../../base/std/collections.ts"
import { Signal } from "../../base/std/hooks.ts"
import { InputError } from "../../base/std/InputError.ts"
import type { RecordRow } from "../../store/Engine.ts"
import { mergeByKey, type RecordKind } from "../../store/RecordKind.ts"
import { type RecordJournal, ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { readRuleTable } from "./parseTomlRules.ts"
import type { Rule, RuleFile } from "./Rule.ts"
import { RuleSet } from "./RuleSet.ts"
import { RuleTexts } from "./RuleTexts.ts"

/** A rule in the broker's own form, like `[[rules]]` in a TOML file. */
export type RuleTable = { readonly [key: string]: Schema.Json }

export interface KeptRule {
  /** Identifies the rule in decisions ("built_in:7") and when it is removed. */
  readonly number: number
  readonly table: RuleTable
  readonly rule: Rule
}

/** Several edits as one change. The additions come first, so `before` can name a rule that is edited or removed. */
export interface RuleEdits {
  /** Without `before`, a rule is added at the end. */
  readonly added?: ReadonlyArray<{ readonly table: RuleTable; readonly before?: number | undefined }>
  /** A table of null removes the rule. */
  readonly changed?: ReadonlyArray<{ readonly number: number; readonly table: RuleTable | null }>
}

/** The name of this source. Decisions show it in place of a file name. */
export const builtIn = "built_in"

const Table = Schema.Record(Schema.String, Schema.Json)
const Stored = Schema.fromJsonString(Schema.Struct({ number: Schema.Int, rule: Table }))
const decode = Schema.decodeUnknownResult(Stored)

const maxKeys = 100

/** The distance between two ranks, which leaves room for others. */
const step = 2 ** 20
/** The distance between rules that are added one after the other, before an older rule. */
const stepInRow = 2 ** 7
/** The distance between rules that have made room. It is below `step`, so only the next few rules have to follow. */
const stepInCrowd = 2 ** 16
/** A rank is the key of a record. Its random part separates rules that both sides of a split add at one position. */
const jitter = (room: number): number => Math.floor((randomBytes(4).readUInt32BE() / 2 ** 32 - 0.5) * room)
/** Both sides of a split also give out the same numbers. The list shows such rules under numbers of their own. */
const aliasOf = ({ rank }: Ranked): number => 1e9 + rank
const hasNumber = (number: number) => (one: Ranked): boolean => one.number === number || aliasOf(one) === number
const keyOf = (rank: number): string => String(rank).padStart(16, "0")

export interface Ranked extends KeptRule {
  readonly rank: number
}

/** Reads a rule from a record of the store. Returns undefined if the record is not a rule. */
export const keptRuleOf = (key: string, value: Uint8Array): Ranked | undefined => {
  const found = decode(new TextDecoder().decode(value))
  if (Result.isFailure(found) || !/^\d{16}$/.test(key)) return undefined
  const { number, rule: table } = found.success
  const { errors, rule } = readRuleTable(table, number, true)
  return errors.length > 0 ? undefined : { number, table, rule, rank: Number(key) }
}

/** Gives the stored rules of a joining node ranks and numbers after those of its cluster. `time` is in ms since 1970. */
const rankedLast = (rows: ReadonlyArray<RecordRow>, time: number): ReadonlyArray<RecordRow> =>
  rows.flatMap(({ key, value }) => keptRuleOf(key, value) ?? []).map((rule, index) => ({
    kind: ruleKind.name,
    key: keyOf(time * 1_000 + index * stepInRow),
    value: stored({ ...rule, number: 1_000_001 + index })
  }))

/** `rules` are in their order. */
export const ruleFileOf = (rules: ReadonlyArray<Pick<KeptRule, "rule">>): RuleFile => ({
  file: builtIn,
  rules: rules.map(({ rule }) => rule),
  dialect: "first_match"
})

export class RuleDatabase extends ReplicatedRecords<Ranked> {
  /** The first listener puts the new rules in force. */
  readonly onChange = new Signal<[rules: RuleSet]>()
  /** The same rules, ready for evaluation. A change costs the same for any number of rules. */
  readonly set = new RuleSet(ruleFileOf([]))
  readonly texts = new RuleTexts()
  private rules: Array<Ranked> = []
  private lastNumber = 0
  private lastAddedHere: Rule | undefined

  constructor(journal: RecordJournal, maximum: () => number) {
    super(journal, ruleKind, maximum)
  }

  /** Later changes do not affect the result. */
  get list(): ReadonlyArray<KeptRule> {
    const counts = new Map<number, number>()
    for (const { number } of this.rules) increment(counts, number)
    return this.rules.map((one) => counts.get(one.number) === 1 ? one : { ...one, number: aliasOf(one) })
  }

  /** `before` is the number of the rule that the new one precedes. Undefined adds it at the end. */
  add(table: RuleTable, before: number | undefined): { readonly number: number; readonly batch: number } | InputError {
    if (this.isFull) return new InputError("there are authorization.max_built_in_rules rules already")
    const kept = this.read(table)
    if (kept instanceof InputError) return kept
    const at = this.indexBefore(before)
    if (at instanceof InputError) return at
    const batch = this.put({ ...kept, rank: this.rankAt(at) })
    this.lastAddedHere = kept.rule
    this.onChange.emit(this.set)
    return { number: kept.number, batch }
  }

  /**
   * Edits and moves a rule in one step. Without `table` it keeps its content, and without `before` its position. Null
   * moves it to the end. The new record is written first, so that other nodes are not without the rule either.
   */
  change(
    number: number,
    table: RuleTable | undefined,
    before: number | null | undefined
  ): { readonly number: number; readonly batch: number } | InputError {
    const from = this.rules.findIndex(hasNumber(number))
    const former = this.rules[from]
    if (former === undefined) return new InputError(`there is no rule ${number}`)
    const kept = table === undefined ? former : this.read(table)
    if (kept instanceof InputError) return kept
    const at = before === undefined ? from : this.indexBefore(before ?? undefined)
    if (at instanceof InputError) return at
    let batch: number
    if (at === from || at === from + 1) {
      this.unlist(keyOf(former.rank))
      batch = this.put({ ...kept, rank: former.rank })
    } else {
      // Other nodes would refuse the new record, and then remove the old one.
      if (this.isFull) return new InputError("a move needs room for one more rule in authorization.max_built_in_rules")
      this.put({ ...kept, rank: this.rankAt(at, former) })
      this.unlist(keyOf(former.rank))
      batch = this.erase(keyOf(former.rank))
    }
    this.onChange.emit(this.set)
    return { number: this.list[at > from ? at - 1 : at]?.number ?? kept.number, batch }
  }

  /** Makes all edits, and returns the numbers of the added rules. If an addition fails, nothing has changed. */
  edit({ added = [], changed = [] }: RuleEdits): ReadonlyArray<number> | InputError {
    const numbers: Array<number> = []
    for (const { before, table } of added) {
      const one = this.add(table, before)
      if (one instanceof InputError) {
        for (const number of numbers) this.remove(number)
        return one
      }
      numbers.push(one.number)
    }
    for (const { number, table } of changed) {
      const one = table === null ? this.remove(number) : this.change(number, table, undefined)
      if (one instanceof InputError) return one
    }
    return numbers
  }

  /** Returns why these edits would be refused. */
  errorOf({ added = [], changed = [] }: RuleEdits): InputError | undefined {
    return [
      ...added.flatMap(({ before, table }) => [this.read(table), this.indexBefore(before)]),
      ...changed.map(({ table }) => table && this.read(table))
    ].find((one) => one instanceof InputError)
  }

  /** Changes nothing. `edited` has the rules that come or go, and `rules` makes the list as `edit` would leave it. */
  after({ added = [], changed = [] }: RuleEdits) {
    const parsed = (table: RuleTable | null) => {
      const kept = table === null ? undefined : this.read(table)
      return kept === undefined || kept instanceof InputError ? [] : [kept]
    }
    const additions = Map.groupBy(
      added.map(({ before, table }) => ({ before, rules: parsed(table) })),
      (one) => one.before
    )
    const replacements = new Map(changed.map(({ number, table }) => [number, parsed(table)]))
    const addedBefore = (number?: number) => additions.get(number)?.flatMap(({ rules }) => rules) ?? []
    const edited = [
      ...[...additions.keys()].flatMap(addedBefore),
      ...[...replacements].flatMap((
        [number, rules]
      ) => [...rules, ...[this.rules.find(hasNumber(number)) ?? []].flat()])
    ]
    const rules = () => [
      ...this.list.flatMap((one) => [...addedBefore(one.number), ...replacements.get(one.number) ?? [one]]),
      ...addedBefore()
    ]
    return { edited: edited.map(({ rule }) => rule), rules }
  }

  /** Returns undefined if there is no such rule. */
  remove(number: number): { readonly batch: number } | undefined {
    const found = this.rules.find(hasNumber(number))
    return found && { batch: this.removeAt(keyOf(found.rank)) }
  }

  /** The store gives the keys in order. */
  protected override restore(key: string, ranked: Ranked): void {
    super.restore(key, ranked)
    this.enlist(ranked)
  }

  protected override accept(key: string, ranked: Ranked, value: Uint8Array): boolean {
    if (!this.hasRoomFor(key) || this.size > this.limit) return false
    this.unlist(key)
    this.restore(key, ranked)
    this.write(key, ranked, value)
    this.onChange.emit(this.set)
    return true
  }

  protected override acceptRemoval(key: string): boolean {
    this.removeAt(key)
    return true
  }

  private read(table: RuleTable): KeptRule | InputError {
    // Each unknown key would get an error of its own, with a search for similar names.
    if (Object.keys(table).length > maxKeys) return new InputError(`a rule has at most ${maxKeys} keys`)
    const number = this.lastNumber + 1
    const { errors, rule } = readRuleTable(table, number)
    return errors.length > 0 ? new InputError(errors.map(({ message }) => message).join("; ")) : { number, table, rule }
  }

  private indexBefore(before: number | undefined): number | InputError {
    const at = before === undefined ? this.rules.length : this.rules.findLastIndex(hasNumber(before))
    return at < 0 ? new InputError(`there is no rule ${before}`) : at
  }

  private put(ranked: Ranked): number {
    this.enlist(ranked)
    return this.write(keyOf(ranked.rank), ranked)
  }

  private enlist(ranked: Ranked): void {
    this.rules.splice(this.rules.findLastIndex(({ rank }) => rank < ranked.rank) + 1, 0, ranked)
    this.set.put(ranked.rule, ranked.rank)
    this.texts.add(ranked)
    this.lastNumber = Math.max(this.lastNumber, ranked.number)
  }

  private removeAt(key: string): number {
    this.unlist(key)
    const batch = this.erase(key)
    this.onChange.emit(this.set)
    return batch
  }

  private unlist(key: string): void {
    const former = this.entries.get(key)
    if (former === undefined) return
    this.rules.splice(this.rules.indexOf(former), 1)
    this.set.drop(former.rule, former.rank)
    this.texts.remove(former)
  }

  /** Returns a rank between the rule at `index` and the previous rule. `moving` is the rule that will get it. */
  private rankAt(index: number, moving?: Ranked): number {
    const below = this.rules[index - 1]?.rank ?? 0
    const above = this.rules[index]?.rank ?? below + 2 * step
    const middle = Math.floor((below + above) / 2)
    // Halving would use the room up after 20 rules in a row.
    const isInRow = index > 0 && index < this.rules.length && this.rules[index - 1]?.rule === this.lastAddedHere
    const rank = isInRow ? Math.min(middle, below + stepInRow) : middle + jitter((above - below) / 4)
    return rank > below && rank < above ? rank : this.makeRoom(index, below, moving)
  }

  /**
   * Raises the ranks of the crowded rules from `index` on, and returns a rank in the new gap. The last rule goes first,
   * so the rules are complete and in order after each record. A second record of a rule changes no decision.
   * A cluster sends only the last write to a key in one turn, so one turn should not raise a rule twice. That is why the
   * gap has room for all rules in a row, and why `moving` keeps its rank. Those that pass it bring it nearer to its goal.
   */
  private makeRoom(index: number, below: number, moving: Ranked | undefined): number {
    const freeRankAbove = (start: number, distance: number): number => {
      let rank = start + distance + jitter(stepInCrowd / 4)
      while (this.entries.has(keyOf(rank))) rank++
      return rank
    }
    const rank = freeRankAbove(below, step)
    let highest = rank + step + this.limit * stepInRow
    const raised: Array<readonly [at: number, former: Ranked, next: Ranked]> = []
    for (let at = index, one = this.rules[at]; one !== undefined && one.rank <= highest; one = this.rules[++at]) {
      if (one === moving) continue
      highest = freeRankAbove(highest, stepInCrowd)
      raised.push([at, one, { ...one, rank: highest }])
    }
    for (const [at, former, next] of raised.reverse()) {
      this.rules[at] = next
      this.set.put(next.rule, next.rank)
      this.set.drop(former.rule, former.rank)
      this.write(keyOf(next.rank), next)
      this.erase(keyOf(former.rank))
    }
    this.rules.sort((a, b) => a.rank - b.rank)
    return rank
  }
}

const stored = ({ number, table }: KeptRule): Uint8Array =>
  new TextEncoder().encode(JSON.stringify({ number, rule: table }))

export const ruleKind = {
  name: "rule",
  title: "access rules",
  codec: { decode: keptRuleOf, encode: stored },
  limit: ({ authorization }) => authorization.maxBuiltInRules,
  share: { by: "operator" },
  join: {
    ...mergeByKey,
    kept: (rows, merge): ReadonlyArray<RecordRow> => merge ? rankedLast(rows, merge.time) : [],
    describe: ({ length }) => [`access rules: ${length}`]
  },
  deletion: "permanent",
  damage: "lock",
  backup: "whole"
} satisfies RecordKind<Ranked>
