// The table of the member that is responsible for a client id. It says which node has the session, and with which
// token. A plain state machine that sends its responses and orders through `DirectoryOrders` (Directory.ts).
// Invariants: the tokens of a client id only grow. A client id has at most one move at a time. When the move ends, the
// newest waiting claim is granted, the older ones are superseded, and then merges follow. An entry is void at once if
// its node has gone or did not announce it again. `sweep` removes void entries later, in slices.
import { getOrInsert } from "../../../base/std/collections.ts"
import { invariant } from "../../../base/std/invariant.ts"
import type { HybridClock } from "../../HybridClock.ts"
import { Wanted } from "../../sessions/orderFrames.ts"

export interface Claim {
  readonly clientId: string
  readonly claimant: string
  /** The number that the claimant has given to this claim. */
  readonly request: number
  readonly wanted: Wanted
}

export interface DirectoryOrders {
  /**
   * Responds to a claim. `from` is the node that sends the session, or "" if there is none. The claimant reports the
   * end of the move (`settled`). Token 0: a newer claim has replaced this one.
   */
  respond(claim: Claim, token: number, from: string): void
  /** Orders the holder to send its session to `to`. */
  yieldTo(holder: string, clientId: string, token: number, to: string, wanted: Wanted): void
  /** Returns true if there is a link to the node, or if it is this node. */
  reachable(node: string): boolean
}

interface OwnerNode {
  readonly name: string
  /** Grows with each new link to the node, and when the node has gone. */
  generation: number
  /** Entries of an earlier generation are void. */
  oldest: number
}

interface Entry {
  readonly node: OwnerNode
  readonly token: number
  /**
   * The token that the node itself has announced. A release with an older token refers to another session. After a
   * restart of the node, this value is less than `token`.
   */
  readonly named: number
  /** The generation of the node when it last announced the client id or got it. */
  readonly generation: number
}

const isVoid = ({ generation, node }: Entry): boolean => generation < node.oldest

interface Move {
  readonly from: string
  readonly to: string
  readonly token: number
  readonly deadline: number
  /**
   * True for a merge. The node `to` does not expect the session, so it reports nothing if the session never arrives.
   */
  readonly isMerge: boolean
  /** At most one claim of each node, the oldest first. */
  waiting: Array<Claim>
  /** Other nodes that have announced the same client id during the move, with their tokens. */
  readonly rivals: Map<string, number>
}

export class DirectoryTable {
  private readonly entries = new Map<string, Entry>()
  /** Ordered by deadline. */
  private readonly moves = new Map<string, Move>()
  private readonly holders = new Map<string, OwnerNode>()
  /** The position of the sweep. Null: there are no void entries. */
  private sweeping: Iterator<[string, Entry]> | null = null
  private sweepsAgain = false
  private readonly clock: HybridClock
  private readonly orders: DirectoryOrders
  private readonly moveMillis: number

  /** The table does not wait for a move that takes longer than `moveMillis`. */
  constructor(clock: HybridClock, orders: DirectoryOrders, moveMillis: number) {
    this.clock = clock
    this.orders = orders
    this.moveMillis = moveMillis
  }

  /** Includes void entries until `sweep` removes them. */
  get size(): number {
    return this.entries.size
  }

  isMoving(clientId: string): boolean {
    return this.moves.has(clientId)
  }

  /** Returns the node that has the session. Undefined: no node has it. */
  holder(clientId: string): string | undefined {
    return this.entryOf(clientId)?.node.name
  }

  /** Includes the client ids of void entries. */
  clientIds(): IterableIterator<string> {
    return this.entries.keys()
  }

  claim(claim: Claim, now: number): void {
    const move = this.moves.get(claim.clientId)
    if (move === undefined) return this.grant(claim, now)
    const older = move.waiting.find(({ claimant }) => claimant === claim.claimant)
    if (older !== undefined) {
      move.waiting = move.waiting.filter((one) => one !== older)
      this.orders.respond(older, 0, "")
    }
    move.waiting.push(claim)
  }

  /**
   * The move has ended: the claimant has the session or continues without it, or the former holder cannot reach the
   * claimant.
   */
  settled(clientId: string, node: string, token: number, now: number): void {
    const move = this.moves.get(clientId)
    if (move?.token === token && (move.to === node || move.from === node)) this.finish(clientId, move, now)
  }

  /**
   * A node announces a session that it has. This happens when this member becomes responsible for the client id, and
   * when a broken link works again.
   */
  announce(clientId: string, node: string, token: number, now: number): void {
    this.clock.observe(token)
    const entry = this.entryOf(clientId)
    if (entry === undefined || entry.node.name === node) {
      return this.enter(clientId, node, Math.max(token, entry?.token ?? 0), token)
    }
    const move = this.moves.get(clientId)
    if (move !== undefined) {
      move.rivals.set(node, token)
      return
    }
    const { name } = entry.node
    const isThere = this.orders.reachable(name)
    const wins = token > entry.token || (token === entry.token && node > name)
    if (wins || !isThere) {
      this.enter(clientId, node, token, token)
      // A node without a link announces its sessions when it is back. Until then no session can be sent to it.
      if (isThere) this.move(clientId, name, { to: node, token, wanted: Wanted.Merge, now })
    } else this.move(clientId, node, { to: name, token: entry.token, wanted: Wanted.Merge, now })
  }

  /** The session of a node has ended. An older token belongs to a former session, and the entry stays. */
  release(clientId: string, node: string, token: number): void {
    const entry = this.entryOf(clientId)
    if (entry?.node.name === node && token >= entry.named) this.entries.delete(clientId)
  }

  /** The link to the node is new. The node announces all its sessions again, before `confirmed`. */
  doubt(node: string): void {
    this.holderOf(node).generation++
  }

  /** The node has announced all its sessions. Sessions that it did not announce have ended while there was no link. */
  confirmed(node: string): void {
    this.forgetBefore(this.holderOf(node))
  }

  /** The node does not respond any more. When it is back, it announces its sessions again. */
  nodeGone(node: string, now: number): void {
    const holder = this.holderOf(node)
    holder.generation++
    this.forgetBefore(holder)
    this.linkDown(node, now)
  }

  /**
   * Without a link, the node cannot report the end of a move or get responses to its claims. When it is back, it
   * announces its sessions again.
   */
  linkDown(node: string, now: number): void {
    for (const [clientId, move] of this.moves) {
      move.waiting = move.waiting.filter(({ claimant }) => claimant !== node)
      move.rivals.delete(node)
      if (move.to === node || (move.from === node && move.isMerge)) this.finish(clientId, move, now)
    }
  }

  /** Another member is responsible for the client id now. */
  drop(clientId: string): void {
    if (!this.moves.has(clientId)) this.entries.delete(clientId)
  }

  tick(now: number): void {
    for (const [clientId, move] of this.moves) {
      if (now < move.deadline) return
      this.finish(clientId, move, now)
    }
  }

  /** Checks `count` entries. Returns true if there are more. */
  sweep(count: number): boolean {
    for (let seen = 0; this.sweeping !== null && seen < count; seen++) {
      const { done, value } = this.sweeping.next()
      if (done === true) {
        this.sweeping = this.sweepsAgain ? this.entries.entries() : null
        this.sweepsAgain = false
      } else if (isVoid(value[1])) this.entries.delete(value[0])
    }
    return this.sweeping !== null
  }

  // --- inside ------------------------------------------------------------------------------------------------------

  private entryOf(clientId: string): Entry | undefined {
    const entry = this.entries.get(clientId)
    return entry === undefined || isVoid(entry) ? undefined : entry
  }

  private holderOf(name: string): OwnerNode {
    return getOrInsert(this.holders, name, (name) => ({ name, generation: 0, oldest: 0 }))
  }

  private enter(clientId: string, name: string, token: number, named: number): void {
    const node = this.holderOf(name)
    this.entries.set(clientId, { node, token, named, generation: node.generation })
  }

  private forgetBefore(holder: OwnerNode): void {
    if (holder.oldest === holder.generation) return
    holder.oldest = holder.generation
    if (this.sweeping === null) this.sweeping = this.entries.entries()
    else this.sweepsAgain = true
  }

  private finish(clientId: string, move: Move, now: number): void {
    this.moves.delete(clientId)
    const newest = move.waiting.pop()
    for (const older of move.waiting) this.orders.respond(older, 0, "")
    if (newest !== undefined) this.grant(newest, now)
    // The first rival may start a move. Then the others wait for its end.
    for (const [node, token] of move.rivals) this.announce(clientId, node, token, now)
  }

  private grant(claim: Claim, now: number): void {
    const { claimant, clientId, wanted } = claim
    const former = this.holder(clientId)
    const token = this.clock.next()
    this.enter(clientId, claimant, token, token)
    if (former === undefined || former === claimant || !this.orders.reachable(former)) {
      return this.orders.respond(claim, token, "")
    }
    this.move(clientId, former, { to: claimant, token, wanted, now }, claim)
  }

  private move(
    clientId: string,
    from: string,
    { now, to, token, wanted }: { to: string; token: number; wanted: Wanted; now: number },
    claim?: Claim
  ): void {
    invariant(!this.moves.has(clientId), "a client id has at most one move at a time")
    invariant(from !== to, "a session moves between two nodes")
    this.moves.set(clientId, {
      from,
      to,
      token,
      isMerge: wanted === Wanted.Merge,
      deadline: now + this.moveMillis,
      waiting: [],
      rivals: new Map()
    })
    // The response goes before the order, so that the claimant expects the session when it arrives. The move must be in
    // the table before the response. If this node has abandoned its own claim, the response ends the move at once.
    if (claim !== undefined) this.orders.respond(claim, token, from)
    this.orders.yieldTo(from, clientId, token, to, wanted)
  }
}
