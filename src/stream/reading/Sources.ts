// The nodes that readers ask, and the turns in which they ask them. All cursors of a node share this.
// Invariants: each caller has a bounded share of the questions under way. So a long replay delays others by a few pages
// at most. The pages that wait for slow readers take a bounded amount of memory.
import type { Effect } from "effect"
import type { Absence, Answers, LogSource, Question, Questions, RemoteSources } from "./LogSource.ts"
import { Turns } from "./Turns.ts"

/** Questions to one node that are under way: of all callers, and of one. A `watch` only waits, so it does not count. */
const turnsPerNode = 8
const turnsPerCaller = 2

/** A search for the last messages holds up to `mostLast` entries of each log. Each caller has one at a time. */
const mostSearches = 4

const largePage = 256 * 1024
const smallPage = 16 * 1024
const mostHeldBytes = 64 * 1024 * 1024

/** A page that waits for its reader. If it is dropped, it is read again later. */
export interface HeldPage {
  drop(): void
}

export class Sources {
  readonly self: string
  /** Null if this node is in no cluster. */
  remote: RemoteSources | null = null
  /** Runs the work in the background. Returns a function that cancels it. */
  readonly fork: (work: Effect.Effect<void>) => () => void
  private readonly local: LogSource
  private readonly ofNodes = new Turns(turnsPerNode)
  private readonly ofCallers = new Turns(turnsPerCaller)
  private readonly searches = new Turns(mostSearches)
  private readonly searchesOfCallers = new Turns(1)
  /** With their sizes, the oldest first. */
  private readonly held = new Map<HeldPage, number>()
  private heldBytes = 0

  constructor(self: string, local: LogSource, fork: Sources["fork"]) {
    this.self = self
    this.local = local
    this.fork = fork
  }

  get nodes(): ReadonlyArray<string> {
    return [this.self, ...this.remote?.names() ?? []]
  }

  ask<Kind extends Question>(
    { caller, node }: { readonly caller: string; readonly node: string },
    kind: Kind,
    question: Questions[Kind]
  ): Effect.Effect<Answers[Kind], Absence> {
    const asking = (node === this.self || this.remote === null ? this.local : this.remote.of(node)).ask(kind, question)
    return kind === "watch" ? asking : this.ofCallers.take(`${node}\0${caller}`, this.ofNodes.take(node, asking))
  }

  search(caller: string, work: Effect.Effect<void>): Effect.Effect<void> {
    return this.searchesOfCallers.take(caller, this.searches.take("", work))
  }

  get pageBytes(): number {
    return this.heldBytes * 2 < mostHeldBytes ? largePage : smallPage
  }

  hold(page: HeldPage, bytes: number): void {
    for (const oldest of this.held.keys()) {
      if (this.heldBytes + bytes <= mostHeldBytes) break
      oldest.drop()
    }
    this.held.set(page, bytes)
    this.heldBytes += bytes
  }

  release(page: HeldPage): void {
    this.heldBytes -= this.held.get(page) ?? 0
    this.held.delete(page)
  }
}
