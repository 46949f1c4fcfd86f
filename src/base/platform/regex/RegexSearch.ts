// Finds the matches of a regular expression in one text, by memoized backtracking. It tries the alternatives in the
// order of PCRE, and remembers each fork that it has taken at each position. So all matches together take linear time
// in the length of the text, and every step is charged. Pure.
import { wordBytes } from "./byteSets.ts"
import { type Regex, stateKinds } from "./compileRegex.ts"
import { anchors } from "./parseRegex.ts"

/** The steps that a search may still take. `spend` throws if they are used up. */
interface Budget {
  readonly left: number
  spend(steps: number): void
}

const { check, fork, mark, read, run } = stateKinds
const stepsPerState = 4
const stepsPerFork = 9
const stepsPerMatch = 10
const newline = 10

export class RegexSearch {
  /** The start and the end of the last match, and then of each group. -1: the group took no part. */
  readonly edges: Int32Array
  private readonly regex: Regex
  private readonly text: Uint8Array
  private readonly budget: Budget
  /** A row for each position of the text, with a bit for each fork. */
  private readonly taken: Uint8Array
  private readonly rowBytes: number
  /**
   * Three numbers for each way back: a state, and the first and the last position at which to try it. Or the complement
   * of an edge, and twice its earlier value.
   */
  private stack = new Int32Array(12)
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

  /** Finds the next match. False: there is none. Throws the error of the budget. */
  next(): boolean {
    const { edges, rowBytes, taken } = this
    this.budget.spend(stepsPerMatch + edges.length + rowBytes)
    for (let edge = 0; edge < edges.length; edge++) edges[edge] = -1
    // The forks of the last match did not fail, so the next one may take those at its end again.
    for (let i = this.from * rowBytes; i < (this.from + 1) * rowBytes; i++) taken[i] = 0
    this.budget.spend(this.search(this.budget.left))
    if (edges[0] === -1) return false
    this.from = edges[1] as number
    this.wasEmpty = edges[0] === edges[1]
    return true
  }

  /** Sets the edges if it finds a match. Returns its steps, and gives up when they exceed the allowed ones. */
  private search(allowed: number): number {
    const { edges, regex: { first, firstBytes, sets, states }, rowBytes, taken, text } = this
    let { stack } = this
    let start = this.from
    let top = 0
    let state = first
    let at = start
    let steps = 0
    while ((steps += stepsPerState) <= allowed) {
      const kind = states[state]
      const detail = states[state + 2] as number
      let goesOn = true
      if (top === stack.length) stack = this.grown()
      if (kind === read) {
        goesOn = at < text.length && sets[detail + (text[at++] as number)] === 1
      } else if (kind === fork || kind === run) {
        const bit = 1 << (detail & 7)
        const set = kind === run ? states[(states[state + 1] as number) + 2] as number : -1
        const from = at
        let index = at * rowBytes + (detail >> 3)
        goesOn = ((taken[index] as number) & bit) === 0
        if (goesOn) {
          taken[index] = (taken[index] as number) | bit
          while (set >= 0 && at < text.length && sets[set + (text[at] as number)] === 1) {
            index += rowBytes
            if (((taken[index] as number) & bit) !== 0) break
            taken[index] = (taken[index] as number) | bit
            at++
          }
          stack[top++] = states[state + 3] as number
          stack[top++] = from
          stack[top++] = at
          steps += stepsPerFork + (at - from) * 2
          // A run has read all that it can, so only its ways back are left.
          goesOn = kind === fork
        }
      } else if (kind === mark) {
        stack[top++] = ~detail
        stack[top++] = edges[detail] as number
        stack[top++] = edges[detail] as number
        edges[detail] = at
        steps += stepsPerState
      } else if (kind === check) {
        goesOn = this.holds(detail, at)
      } else if (this.wasEmpty && at === this.from) {
        goesOn = false
      } else {
        edges[0] = start
        edges[1] = at
        break
      }
      if (goesOn) {
        state = states[state + 1] as number
        continue
      }
      do {
        if (top === 0) {
          do start++
          while (start < text.length && firstBytes[text[start] as number] === 0)
          if (start > text.length) return steps
          state = first
          at = start
          break
        }
        state = stack[top - 3] as number
        at = stack[top - 1] as number
        if (at === stack[top - 2]) top -= 3
        else stack[top - 1] = at - 1
        if (state < 0) edges[~state] = at
      } while (state < 0)
    }
    return steps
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
