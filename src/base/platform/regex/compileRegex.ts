// Turns a regular expression into the states of an NFA, which a RegexSearch walks through. Pure. Unless any match will
// do, every circle of states reads a byte. So the outcome from a state depends only on the offset in the text.
import { sumOf } from "../../std/collections.ts"
import { addTo, allBytes, type ByteSet } from "./byteSets.ts"
import { anchors, type Item, parseRegex, RegexRefused, type Repeat } from "./parseRegex.ts"

export const longestPattern = 4096
export const maxStates = 10_000

/** The kinds of states. A run is a fork whose next state reads a byte and leads back to it, as in `a*`. */
export const stateKinds = { read: 0, fork: 1, run: 2, mark: 3, check: 4, done: 5 } as const
const { check, done, fork, mark, read, run } = stateKinds

export interface Regex {
  /**
   * Four numbers for each state: its kind, the next state, its detail, and for a fork the state to try second. The
   * detail is the offset of a set in `sets`, the number of a fork, the edge of a group, or the number of an anchor.
   */
  readonly states: Int32Array
  readonly sets: Uint8Array
  readonly first: number
  /** A match can begin only with one of these bytes, or at the end of the text. */
  readonly firstBytes: ByteSet
  readonly forks: number
  readonly groups: number
}

/** `source` has one character for each byte. A search is faster if it keeps no groups. Throws RegexRefused. */
export const compileRegex = (source: string, keepsGroups: boolean): Regex => {
  if (source.length > longestPattern) throw new RegexRefused(`the pattern has more than ${longestPattern} bytes`, false)
  const { groups, item } = parseRegex(source)
  return compileTree(item, keepsGroups ? "groups" : "matches", groups)
}

/** The result that a search needs: only that there is a match, the matches that PCRE finds, or also their groups. */
type Finds = "any" | "matches" | "groups"

/** All sets of the tree have the same length. Throws RegexRefused. */
export const compileTree = (item: Item, finds: Finds, groups = 0): Regex => {
  const builder = new StateBuilder(finds)
  const last = builder.add(done, 0, 0)
  const first = builder.build(item, last, last)
  const sets = new Uint8Array(sumOf(builder.sets.keys(), ({ length }) => length))
  for (const [set, offset] of builder.sets) sets.set(set, offset)
  const firstBytes = new Uint8Array(256)
  if (addFirstBytes(item, firstBytes)) addTo(firstBytes, allBytes)
  return { states: Int32Array.from(builder.states), sets, first, firstBytes, forks: builder.forks, groups }
}

/** Returns true if the item can match without reading a byte. */
const addFirstBytes = (item: Item, bytes: ByteSet): boolean => {
  switch (item._tag) {
    case "Byte":
      addTo(bytes, item.set)
      return false
    case "Anchor":
      return true
    case "Sequence":
      return item.items.every((one) => addFirstBytes(one, bytes))
    case "Choice":
      return item.items.map((one) => addFirstBytes(one, bytes)).includes(true)
    case "Group":
      return addFirstBytes(item.item, bytes)
    case "Repeat":
      return addFirstBytes(item.item, bytes) || item.least === 0
    default:
      return item satisfies never
  }
}

/** Two ways to go on: after a byte was read in this round of the enclosing loop, and before that. */
type Exits = readonly [afterByte: number, beforeByte: number]

class StateBuilder {
  readonly states: Array<number> = []
  readonly sets = new Map<ByteSet, number>()
  forks = 0
  private readonly finds: Finds
  private built = 0

  constructor(finds: Finds) {
    this.finds = finds
  }

  add(kind: number, next: number, detail: number, other = 0): number {
    if (this.states.length >= maxStates * 4) throw this.tooLarge()
    return this.states.push(kind, next, detail, other) - 4
  }

  /**
   * Builds the states of an item from its end, and returns the first. They lead to `next` if they have read a byte,
   * and otherwise to `nextIfEmpty`. The two differ within a loop, because PCRE leaves a loop after an empty round.
   */
  build(item: Item, next: number, nextIfEmpty: number): number {
    // Empty groups have no states, but building them takes time too.
    if (++this.built > maxStates * 4) throw this.tooLarge()
    switch (item._tag) {
      case "Byte": {
        const offset = this.sets.get(item.set) ?? this.sets.size * item.set.length
        this.sets.set(item.set, offset)
        return this.add(read, next, offset)
      }
      case "Anchor":
        return this.add(check, nextIfEmpty, anchors.indexOf(item.anchor))
      case "Sequence":
        return item.items.reduceRight<Exits>((exits, one) => this.before(one, exits), [next, nextIfEmpty])[1]
      case "Choice":
        return item.items.map((one) => this.build(one, next, nextIfEmpty))
          .reduceRight((later, earlier) => this.add(fork, earlier, this.forks++, later))
      case "Group": {
        if (this.finds !== "groups") return this.build(item.item, next, nextIfEmpty)
        const end = this.add(mark, next, item.number * 2 + 1)
        const emptyEnd = next === nextIfEmpty ? end : this.add(mark, nextIfEmpty, item.number * 2 + 1)
        return this.add(mark, this.build(item.item, end, emptyEnd), item.number * 2)
      }
      case "Repeat":
        return this.repeat(item, [next, nextIfEmpty])
      default:
        return item satisfies never
    }
  }

  private before(item: Item, [next, nextIfEmpty]: Exits): Exits {
    const afterByte = this.build(item, next, next)
    return [afterByte, next === nextIfEmpty || item._tag === "Byte" ? afterByte : this.build(item, next, nextIfEmpty)]
  }

  private repeat({ isGreedy, item, least, most }: Repeat, after: Exits): number {
    const either = (more: number, enough: number): number =>
      this.add(fork, isGreedy ? more : enough, this.forks++, isGreedy ? enough : more)
    const optional = ([more, moreIfEmpty]: Exits): Exits => {
      const afterByte = either(more, after[0])
      return [afterByte, after[0] === after[1] ? afterByte : either(moreIfEmpty, after[1])]
    }
    let exits = after
    if (most === Infinity) {
      const loop = either(0, after[0])
      // An empty round decides only which match is found. Its own exit would multiply the states of nested loops.
      const round = this.build(item, loop, this.finds === "any" ? loop : after[0])
      this.states[loop + (isGreedy ? 1 : 3)] = round
      if (isGreedy && item._tag === "Byte") this.states[loop] = run
      exits = [round, after[0] === after[1] ? round : this.build(item, loop, after[1])]
      if (least === 0) exits = after[0] === after[1] ? [loop, loop] : optional(exits)
    } else {
      for (let count = least; count < most; count++) exits = optional(this.before(item, exits))
    }
    for (let count = most === Infinity ? 1 : 0; count < least; count++) exits = this.before(item, exits)
    return exits[1]
  }

  private tooLarge(): RegexRefused {
    return new RegexRefused(`the repetitions of the pattern expand to more than ${maxStates} parts`, false)
  }
}
