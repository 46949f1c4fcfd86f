// Finds the matches of a regular expression in one text. It tries the alternatives in the order of PCRE, and remembers
// each fork that it has taken at each place. Pure.
// Invariant: all matches together take time in proportion to the length of the text, and every step is charged.
import type { Budget } from "../../Budget.ts"
import { wordBytes } from "./byteSets.ts"
import { check, fork, mark, read, type Regex } from "./compileRegex.ts"
import { anchors } from "./parseRegex.ts"

const stepsPerState = 2
const newline = 10

export class RegexSearch {
  /** The start and the end of the last match, and then of each group. -1: the group took no part. */
  readonly edges: Int32Array
  private readonly regex: Regex
  private readonly text: Uint8Array
  private readonly budget: Budget
  /** A row for each place of the text, with a bit for each fork. */
  private readonly taken: Uint8Array
  private readonly rowBytes: number
  /** Pairs to go back to: a state and a place, or the complement of an edge and its earlier value. */
  private stack = new Int32Array(16)
  private from = 0
  private wasEmpty = false

  constructor(regex: Regex, text: Uint8Array, budget: Budget) {
    this.regex = regex
    this.text = text
    this.budget = budget
    this.rowBytes = (regex.forks + 7) >> 3
    budget.spend((text.length + 1) * this.rowBytes)
    this.taken = new Uint8Array((text.length + 1) * this.rowBytes)
    this.edges = new Int32Array(regex.groups * 2 + 2)
  }

  /** Finds the next match. False: there is none. Throws RuleLimit. */
  next(): boolean {
    const { edges, regex: { firstBytes }, rowBytes, taken, text } = this
    this.budget.spend(edges.length + rowBytes)
    for (let edge = 0; edge < edges.length; edge++) edges[edge] = -1
    // The forks of the last match did not fail, so the next one may take those at its end again.
    for (let i = this.from * rowBytes; i < (this.from + 1) * rowBytes; i++) taken[i] = 0
    for (let start = this.from; start <= text.length; start++) {
      if (start < text.length && firstBytes[text[start] as number] === 0) continue
      const end = this.endOfMatch(start)
      if (end < 0) continue
      edges[0] = start
      edges[1] = this.from = end
      this.wasEmpty = end === start
      return true
    }
    return false
  }

  /** Returns -1 if no match begins here. */
  private endOfMatch(start: number): number {
    const { edges, regex: { first, sets, states }, rowBytes, taken, text } = this
    const allowed = this.budget.left
    let { stack } = this
    let top = 0
    let state = first
    let at = start
    let steps = stepsPerState
    let end = -1
    search: while ((steps += stepsPerState) <= allowed) {
      const kind = states[state]
      const detail = states[state + 2] as number
      let goesOn = true
      if (top === stack.length) stack = this.grown()
      if (kind === read) {
        goesOn = at < text.length && sets[detail + (text[at++] as number)] === 1
      } else if (kind === fork) {
        const index = at * rowBytes + (detail >> 3)
        const known = taken[index] as number
        goesOn = (known & (1 << (detail & 7))) === 0
        if (goesOn) {
          taken[index] = known | (1 << (detail & 7))
          stack[top++] = states[state + 3] as number
          stack[top++] = at
          steps += stepsPerState
        }
      } else if (kind === mark) {
        stack[top++] = ~detail
        stack[top++] = edges[detail] as number
        edges[detail] = at
        steps += stepsPerState
      } else if (kind === check) {
        goesOn = this.holds(detail, at)
      } else if (this.wasEmpty && at === this.from) {
        goesOn = false
      } else {
        end = at
        break
      }
      if (goesOn) {
        state = states[state + 1] as number
        continue
      }
      do {
        if (top === 0) break search
        at = stack[--top] as number
        state = stack[--top] as number
        if (state < 0) edges[~state] = at
      } while (state < 0)
    }
    this.budget.spend(steps)
    return end
  }

  private grown(): Int32Array<ArrayBuffer> {
    const larger = new Int32Array(this.stack.length * 2)
    larger.set(this.stack)
    this.stack = larger
    return larger
  }

  private holds(number: number, at: number): boolean {
    const { text } = this
    const anchor = anchors[number] as typeof anchors[number]
    switch (anchor) {
      case "start":
        return at === 0
      case "lineStart":
        return at === 0 || (at < text.length && text[at - 1] === newline)
      case "end":
        return at === text.length
      case "lastLineEnd":
        return at === text.length || (at === text.length - 1 && text[at] === newline)
      case "lineEnd":
        return at === text.length || text[at] === newline
      case "wordEdge":
      case "noWordEdge":
        return (wordBytes[text[at - 1] ?? 0] !== wordBytes[text[at] ?? 0]) === (anchor === "wordEdge")
      default:
        return anchor satisfies never
    }
  }
}
