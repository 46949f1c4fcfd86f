// The keys and states of the rows in a node's set of routes. A row is a filter with normal subscriptions, or a shared
// group of a filter. Plain functions. Invariant: state 0 means that there is no such row, and equal sets have equal
// digests on every node.
import { parseSharedFilter } from "../../mqtt/Topic.ts"

export const isGroupKey = (key: string): boolean => key.startsWith("$share/") || key.startsWith("$queue/")

/** Parses a key for which `isGroupKey` is true. Returns undefined if it is malformed. */
export const groupOf = (key: string): { readonly name: string; readonly filter: string } | undefined => {
  const parsed = parseSharedFilter(key)
  return parsed?.group === undefined ? undefined : { name: parsed.group, filter: parsed.filter }
}

const most = 0x7fff
/** A count from here on may stand for a larger one. */
export const inexactCount = 16

/**
 * Numbers up to 16 are exact, larger ones keep only their upper four bits. So a group with thousands of members is not
 * announced again for each member that joins or leaves.
 */
const rounded = (count: number): number => {
  if (count <= inexactCount) return count
  const step = 2 ** (Math.floor(Math.log2(count)) - 3)
  return Math.min(most, count - count % step)
}

/** The state of a group has the number of connected members and of all members. */
export const groupState = (connected: number, all: number): number => rounded(connected) * 0x8000 + rounded(all)
export const connectedOf = (state: number): number => (state >>> 15) & most
export const membersOf = (state: number): number => state & most

/** This bit in the state of a group says that its queue on that node has a backlog (`Queue.isBacklog`). */
export const backlogBit = 1 << 30

/** The sum of the hashes of all rows, in two halves. It does not depend on their order, and each change updates it. */
export class Digest {
  a = 0
  b = 0

  add(key: string, state: number): void {
    if (state !== 0) this.change(key, state, 1)
  }

  subtract(key: string, state: number): void {
    if (state !== 0) this.change(key, state, -1)
  }

  equals(other: { readonly a: number; readonly b: number }): boolean {
    return this.a === other.a && this.b === other.b
  }

  private change(key: string, state: number, sign: 1 | -1): void {
    let a = state | 0
    let b = ~state
    for (let index = 0; index < key.length; index++) {
      const unit = key.charCodeAt(index)
      a = Math.imul(a ^ unit, 0x01000193)
      b = Math.imul(b ^ unit, 0x5bd1e995)
      b ^= b >>> 13
    }
    a = Math.imul(a ^ (a >>> 15), 0x85ebca6b)
    b = Math.imul(b ^ (b >>> 15), 0xc2b2ae35)
    this.a = (this.a + sign * (a ^ (a >>> 13))) >>> 0
    this.b = (this.b + sign * (b ^ (b >>> 16))) >>> 0
  }
}
