// Counts the receivers of a large receipt by their states, so that a reader need not look at each. Plain state of a Receipt.
import { getOrInsert } from "../../base/std/collections.ts"
import { Receiver } from "./Receiver.ts"

interface Group {
  /** A copy of a receiver whose last change is committed. */
  readonly sample: Receiver
  size: number
}

/** Receivers with the same key have the same outcome for a reader (view.ts). */
const keyOf = (receiver: Receiver): string => {
  const { holdings, kind, name, state } = receiver
  if (kind !== "node" && holdings.every(([holder]) => typeof holder === "number")) return state
  return `${state} ${receiver.isHeldHere} ${kind === "node" ? name : receiver.nodes.join()}`
}

export class Census {
  private readonly byKey = new Map<string, Group>()
  /** The finished receivers whose last change may not be committed yet. */
  private readonly finishing = new Set<Receiver>()

  constructor(receivers: ReadonlyArray<Receiver>) {
    for (const receiver of receivers) this.count(receiver, 1)
  }

  count(receiver: Receiver, sign: 1 | -1): void {
    if (sign > 0 && !receiver.isOpen) this.finishing.add(receiver)
    else if (sign > 0 || !this.finishing.delete(receiver)) this.groupOf(receiver).size += sign
  }

  noteCommit(committed: number): void {
    for (const receiver of this.finishing) {
      if (receiver.batch <= committed && this.finishing.delete(receiver)) this.groupOf(receiver).size++
    }
  }

  *groups(committed: number): Iterable<readonly [Receiver, number]> {
    this.noteCommit(committed)
    for (const receiver of this.finishing) yield [receiver, 1]
    for (const { sample, size } of this.byKey.values()) if (size > 0) yield [sample, size]
  }

  private groupOf(receiver: Receiver): Group {
    return getOrInsert(this.byKey, keyOf(receiver), () => ({
      sample: Object.assign(new Receiver(receiver.name), receiver, { batch: 0 }),
      size: 0
    }))
  }
}
