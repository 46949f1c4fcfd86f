// A FIFO semaphore for each key.
// Invariant: a key takes no memory while it has no work, and the end of a work wakes only its successor.
import { Effect } from "effect"
import { getOrInsert } from "../../std/collections.ts"
import { invariant } from "../../std/invariant.ts"

interface Line {
  running: number
  readonly waiting: Set<() => void>
}

export class Turns {
  private readonly most: number
  private readonly lines = new Map<string, Line>()

  constructor(most: number) {
    this.most = most
  }

  take<A, E>(key: string, work: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return Effect.suspend(() => {
      const line = getOrInsert(this.lines, key, () => ({ running: 0, waiting: new Set<() => void>() }))
      let hasTurn = false
      let goOn = (): void => {}
      const begin = (): void => {
        hasTurn = true
        invariant(line.running < this.most, "a work begins only when a turn is free")
        line.running++
        goOn()
      }
      if (line.running < this.most) begin()
      else line.waiting.add(begin)
      const turn = Effect.callback<void>((resume) => {
        goOn = () => resume(Effect.void)
        if (hasTurn) goOn()
      })
      return Effect.ensuring(
        Effect.andThen(turn, work),
        Effect.sync(() => hasTurn ? this.end(key, line) : line.waiting.delete(begin))
      )
    })
  }

  private end(key: string, line: Line): void {
    line.running--
    const [next] = line.waiting
    if (next !== undefined && line.waiting.delete(next)) next()
    else if (line.running === 0) this.lines.delete(key)
  }
}
