// Regular expressions for user names and client ids. The runtime's own expressions backtrack, so a client could choose
// a name that keeps the process busy. This is a Thompson machine: its cost is the length of the name multiplied by the
// size of the expression.
// Invariant: the expression has to match the whole name.
import { InputError } from "../../std/InputError.ts"
import { type Item, parsePattern } from "./parsePattern.ts"

/** Names up to this length are checked, in UTF-16 units. For a longer one the result is unknown. */
export const maxNameLength = 1024

/** A state either reads a character and continues at `next`, or continues at `next` and `other` without reading. */
interface State {
  readonly accepts: ((code: number) => boolean) | undefined
  next: number
  other: number
}

const none = -1

export class NamePattern {
  private readonly states: ReadonlyArray<State>
  private readonly first: number
  private readonly last: number

  private constructor(states: ReadonlyArray<State>, first: number, last: number) {
    this.states = states
    this.first = first
    this.last = last
  }

  /** Returns an error message if the expression is invalid. */
  static parse(source: string): NamePattern | InputError {
    const parsed = parsePattern(source)
    if (typeof parsed === "string") return new InputError(parsed)
    const states: Array<State> = []
    const last = add(states, undefined, none, none)
    const first = build(states, parsed, last)
    return new NamePattern(states, first, last)
  }

  /** Returns undefined if the name is too long. */
  matches(name: string): boolean | undefined {
    if (name.length > maxNameLength) return undefined
    let current = new Set<number>()
    this.reach(this.first, current)
    for (let i = 0; i < name.length && current.size > 0; i++) {
      const code = name.charCodeAt(i)
      const following = new Set<number>()
      for (const index of current) {
        const state = this.states[index]
        if (state?.accepts?.(code) === true) this.reach(state.next, following)
      }
      current = following
    }
    return current.has(this.last)
  }

  /** Adds the state and all states that it leads to without reading a character. */
  private reach(from: number, into: Set<number>): void {
    const open = [from]
    for (let index = open.pop(); index !== undefined; index = open.pop()) {
      if (index === none || into.has(index)) continue
      into.add(index)
      const state = this.states[index]
      if (state !== undefined && state.accepts === undefined) open.push(state.next, state.other)
    }
  }
}

const add = (states: Array<State>, accepts: State["accepts"], next: number, other: number): number =>
  states.push({ accepts, next, other }) - 1

/** Builds the states of `item` from its end, so each knows its successor. Returns the first state. */
const build = (states: Array<State>, item: Item, next: number): number => {
  switch (item._tag) {
    case "One":
      return add(states, item.accepts, next, none)
    case "Sequence":
      return item.items.reduceRight((following, one) => build(states, one, following), next)
    case "Choice":
      return item.items.map((one) => build(states, one, next)).reduce((left, right) =>
        add(states, undefined, left, right)
      )
    case "Repeat": {
      let following = next
      if (item.most === Infinity) {
        const loop = add(states, undefined, none, next)
        const body = states[loop]
        if (body !== undefined) body.next = build(states, item.item, loop)
        following = loop
      } else {
        for (let n = item.least; n < item.most; n++) {
          following = add(states, undefined, build(states, item.item, following), next)
        }
      }
      for (let n = 0; n < item.least; n++) following = build(states, item.item, following)
      return following
    }
    default:
      return item satisfies never
  }
}
