// The nodes that readers ask, and the turns in which they ask them. All cursors of a node share this.
// Invariants: each owner has a bounded share of the questions under way. So a long replay delays others by a few pages
// at most. The pages that wait for slow readers take a bounded amount of memory.
import { Effect } from "effect"
import { getOrInsert } from "../../../base/std/collections.ts"
import { SetOnce } from "../../../base/std/hooks.ts"
import { invariant } from "../../../base/std/invariant.ts"
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import { Tally } from "../../../metrics/ledger/Tally.ts"
import type { Absence, LogRequestName, LogRequests, LogSource, RemoteSources, Responses } from "./LogSource.ts"

/** Requests to one node that are under way: of all owners, and of one. A `watch` only waits, so it does not count. */
const turnsPerNode = 8
const turnsPerOwner = 2

/** A search for the last messages holds up to `maxLast` entries of each log. Each owner has one at a time. */
const maxSearches = 4

const largePage = 256 * 1024
const smallPage = 16 * 1024
/** Pages may take an eighth of `queue.max_memory`, within these bounds. */
const minHeldBytes = 8 * 1024 * 1024
const maxHeldBytes = 64 * 1024 * 1024

/** A page that waits for its reader. If it is dropped, it is read again later. */
export interface HeldPage {
  readonly owner: Owner
  drop(): void
}

export class Sources {
  readonly self: string
  /** Null if this node is in no cluster. */
  readonly remote = new SetOnce<RemoteSources>()
  /** Runs the work in the background. Returns a function that cancels it. */
  readonly fork: (work: Effect.Effect<void>) => () => void
  private readonly local: LogSource
  private readonly ofNodes = new Turns(turnsPerNode)
  private readonly ofOwners = new Turns(turnsPerOwner)
  private readonly searches = new Turns(maxSearches)
  private readonly searchesOfOwners = new Turns(1)
  /** With their sizes, the oldest first. */
  private readonly held = new Map<HeldPage, number>()
  readonly heldBytes = new Tally()
  private readonly heldLimit: number

  constructor(self: string, local: LogSource, fork: Sources["fork"], memoryLimit: number) {
    this.heldLimit = Math.max(minHeldBytes, Math.min(maxHeldBytes, memoryLimit / 8))
    this.self = self
    this.local = local
    this.fork = fork
  }

  get nodes(): ReadonlyArray<string> {
    return [this.self, ...this.remote.value?.names() ?? []]
  }

  ask<Kind extends LogRequestName>(
    { owner, node }: { readonly owner: Owner; readonly node: string },
    kind: Kind,
    question: LogRequests[Kind]
  ): Effect.Effect<Responses[Kind], Absence> {
    const asking = (node === this.self ? this.local : this.remote.value?.of(node) ?? this.local).ask(kind, question)
    if (kind === "watch") return asking
    const inTurn = this.ofOwners.take(`${node}\0${owner}`, this.ofNodes.take(node, asking))
    return kind === "seek" && node === this.self
      ? Effect.andThen(this.remote.value?.settled ?? Effect.void, inTurn)
      : inTurn
  }

  search(owner: Owner, work: Effect.Effect<void>): Effect.Effect<void> {
    return this.searchesOfOwners.take(owner, this.searches.take("", work))
  }

  get pageBytes(): number {
    return this.heldBytes.total * 2 < this.heldLimit ? largePage : smallPage
  }

  /** At the limit, the owners that hold at least the average give up their oldest pages. */
  hold(page: HeldPage, bytes: number): void {
    const { held, heldBytes } = this
    while (heldBytes.total > 0 && heldBytes.total + bytes > this.heldLimit) {
      const average = heldBytes.total / heldBytes.byOwner.size
      for (const oldest of held.keys()) {
        if (heldBytes.of(oldest.owner) < average) continue
        oldest.drop()
        break
      }
    }
    this.release(page)
    held.set(page, bytes)
    heldBytes.add(page.owner, bytes)
  }

  release(page: HeldPage): void {
    this.heldBytes.add(page.owner, -(this.held.get(page) ?? 0))
    this.held.delete(page)
  }
}

interface Line {
  running: number
  readonly waiting: Set<() => void>
}

/**
 * A FIFO semaphore for each key. Invariant: a key takes no memory while it has no work, and the end of a work wakes
 * only its successor.
 */
class Turns {
  private readonly most: number
  private readonly lines = new Map<string, Line>()

  constructor(most: number) {
    this.most = most
  }

  take<A, E>(key: string, work: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return Effect.suspend(() => {
      const line = getOrInsert(this.lines, key, () => ({ running: 0, waiting: new Set<() => void>() }))
      let hasTurn = false
      let takeTurn = (): void => {}
      const begin = (): void => {
        hasTurn = true
        invariant(line.running < this.most, "a work begins only when a turn is free")
        line.running++
        takeTurn()
      }
      if (line.running < this.most) begin()
      else line.waiting.add(begin)
      const turn = Effect.callback<void>((resume) => {
        takeTurn = () => resume(Effect.void)
        if (hasTurn) takeTurn()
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
