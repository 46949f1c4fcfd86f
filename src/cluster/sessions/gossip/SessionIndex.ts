// The index of the persistent sessions: the last list of each peer, in memory. A node lists its own copies, all on a new
// link and then each change. The list of an absent member stays, so its clients can be told from all others. Plain code
// in the cluster's turns. The registry reads it, and calls `changed`.
// Invariant: a node lists only what it has committed. So nobody yields to a copy that a crash undoes.
import { getOrInsert } from "../../../base/std/collections.ts"
import { fnv1a, mixed } from "../../../base/std/hash.ts"
import type { Session } from "../../../broker/session/Session.ts"
import { isOfClient, kindOf } from "../../../config/sessionIds.ts"
import { whenCommitted } from "../../../store/whenCommitted.ts"
import { FrameKind } from "../../Bus.ts"
import { BodyReader, BodyWriter } from "../../frameBody.ts"
import type { PostingContext } from "../ClusterContext.ts"
import type { ListedSessions } from "../Ownership.ts"
import type { ClusterReconciler } from "../reconcile/ClusterReconciler.ts"

export interface Entry {
  readonly node: string
  readonly token: number
}

/** The token of an entry whose node has polled for the client id, and may begin a session. */
export const intent = 0
export const unlisted = -1

/** Two nodes can make the same token. Then the greater name wins. */
export const isLater = (one: Entry, other: Entry | undefined): boolean =>
  other === undefined || one.token > other.token || (one.token === other.token && one.node > other.node)

/** A session from a store that was in no cluster has no token. */
export const tokenOf = ({ move }: Session): number => Math.max(1, move.token)

/** Each node has its own sessions for message rules. */
export const isPersistent = ({ clientId, expiryMillis, isFinished }: Session): boolean =>
  !isFinished && expiryMillis > 0 && kindOf(clientId) !== "rule"

/** The tokens by the hashes of their client ids. So an entry has the same size whatever the length of its id. */
interface List {
  tokens: Map<number, number>
  /** The list that is arriving. It replaces `tokens` at its end. */
  next: Map<number, number> | null
  isWhole: boolean
}

/** The first byte of a frame. */
const Part = { Changes: 0, Begin: 1, End: 2 } as const

const maxNames = 1_000
const maxNameLength = 256
const frameBytes = 32 * 1024
/** A whole list leaves in slices of this many frames, so that other work gets between them. */
const framesPerTurn = 4

export interface SessionIndexOptions extends PostingContext {
  readonly reconciler: Pick<ClusterReconciler, "records">
  /** A peer has listed a client id that has a session on this node. */
  readonly onRival: (clientId: string) => void
  readonly onWhole: () => void
}

export class SessionIndex {
  /** The list of this node. */
  readonly own = new Map<string, number>()
  private readonly options: SessionIndexOptions
  private readonly lists = new Map<string, List>()
  /** Some client ids of each list, by their hashes. They name the sessions that are lost with a member. */
  private readonly names = new Map<string, Map<number, string>>()
  /** The client ids whose changes wait for these batches of the store. */
  private readonly pending = new Map<string, number>()
  private changes: Array<string> = []
  /** The rest of the whole list, by peer. Null: it has not begun. */
  private readonly unsent = new Map<string, Iterator<[string, number]> | null>()
  private readonly body = new BodyWriter()
  /** A client cannot choose an id that collides with another one, because it does not know the seeds. */
  private readonly seeds = [Math.random() * 2 ** 32, Math.random() * 2 ** 32] as const

  constructor(options: SessionIndexOptions) {
    this.options = options
  }

  // --- the lists of the peers --------------------------------------------------------------------------------------

  hasList(name: string): boolean {
    const list = this.lists.get(name)
    return list?.isWhole === true && (list.next === null || !this.options.bus.peers.has(name))
  }

  /** True if the last whole list of this peer, with its changes, has a session. */
  listsSession(name: string): boolean {
    for (const token of this.lists.get(name)?.tokens.values() ?? []) if (token > intent) return true
    return false
  }

  /** Returns undefined if this node has never had the whole list of this peer. */
  sessionsOn(name: string): ListedSessions | undefined {
    const list = this.lists.get(name)
    if (list?.isWhole !== true) return undefined
    const [names, clientIds] = [this.names.get(name), [] as Array<string>]
    let count = 0
    for (const [hash, token] of list.tokens) {
      const clientId = names?.get(hash)
      if (token <= intent || (clientId !== undefined && this.hasEnded(clientId, token))) continue
      count++
      if (clientId !== undefined) clientIds.push(clientId)
    }
    return { count, clientIds }
  }

  /** Leaves out the sessions that the client is known to have ended. */
  entriesOf(clientId: string): ReadonlyArray<Entry> {
    const [hash, entries] = [this.hashOf(clientId), [] as Array<Entry>]
    for (const [node, { tokens }] of this.lists) {
      const token = tokens.get(hash)
      if (token !== undefined && !this.hasEnded(clientId, token)) entries.push({ node, token })
    }
    return entries
  }

  latestOf(clientId: string): Entry | undefined {
    let latest: Entry | undefined
    for (const entry of this.entriesOf(clientId)) if (isLater(entry, latest)) latest = entry
    return latest
  }

  hasEnded(clientId: string, token: number): boolean {
    return token !== intent && isOfClient(clientId) && token < this.options.reconciler.records.get(clientId).endedBefore
  }

  enter(clientId: string, { node, token }: Entry): void {
    const [{ next, tokens }, hash] = [this.listOf(node), this.hashOf(clientId)]
    for (const map of [tokens, next]) {
      if (token === unlisted) map?.delete(hash)
      else map?.set(hash, token)
    }
    const names = getOrInsert(this.names, node, () => new Map())
    if (token === unlisted) names.delete(hash)
    else if (names.size < maxNames && clientId.length <= maxNameLength) names.set(hash, clientId)
  }

  receive(node: string, body: Buffer): void {
    const { clock, onRival, onWhole, sessions } = this.options
    const [reader, list] = [new BodyReader(body), this.listOf(node)]
    const part = reader.uint8()
    if (part === Part.Begin) {
      list.next = new Map()
      this.names.delete(node)
    }
    while (!reader.atEnd) {
      const [token, clientId] = [reader.float64(), reader.text()]
      clock.observe(token)
      this.enter(clientId, { node, token })
      if (token > intent && sessions.get(clientId) !== undefined) onRival(clientId)
    }
    if (part !== Part.End || list.next === null) return
    this.lists.set(node, { tokens: list.next, next: null, isWhole: true })
    onWhole()
  }

  forget(name: string): void {
    this.lists.delete(name)
    this.names.delete(name)
  }

  private listOf(name: string): List {
    return getOrInsert(this.lists, name, () => ({ tokens: new Map(), next: null, isWhole: false }))
  }

  /** Has 53 bits. A collision only makes a client wait for a member that does not have its session. */
  private hashOf(clientId: string): number {
    const [one, other] = this.seeds
    return mixed(fnv1a(clientId, one)) * 2 ** 21 + (mixed(fnv1a(clientId, other)) >>> 11)
  }

  // --- the list of this node ---------------------------------------------------------------------------------------

  /** The highest token of the copies on this node. One that has left stays listed while it relays messages. */
  copyToken(clientId: string): number {
    const { sessions } = this.options
    const copies = [sessions.get(clientId) ?? [], sessions.transfers.of(clientId)].flat()
    return Math.max(unlisted, ...copies.filter(isPersistent).map(tokenOf))
  }

  isPending(clientId: string): boolean {
    return this.pending.has(clientId)
  }

  /** A session of this client id may have begun, arrived or gone. May be called in any turn. */
  changed(clientId: string): void {
    const { options: { post, sessions }, own } = this
    const session = sessions.get(clientId)
    if (!own.has(clientId) && (session === undefined || !isPersistent(session))) return
    this.pending.set(clientId, Infinity)
    if (this.changes.push(clientId) === 1) post(() => this.commit())
  }

  private commit(): void {
    const { changes, options: { journal, post }, pending } = this
    const batch = journal.barrier()
    this.changes = []
    for (const clientId of changes) pending.set(clientId, batch)
    whenCommitted(journal, batch, () => post(() => this.list(changes.filter((id) => pending.get(id) === batch))))
  }

  /** The store has the present state of these client ids. */
  list(clientIds: ReadonlyArray<string>): void {
    const { body, options: { bus, reconciler: { records }, sessions }, own } = this
    // A change follows its connection record too, also while the peer waits for the other records.
    for (const [peer, rest] of this.unsent) if (rest === null) { for (const id of clientIds) records.remind(peer, id) }
    body.reset().uint8(Part.Changes)
    for (const [at, clientId] of clientIds.entries()) {
      // A CONNECT that waits may have polled already.
      const token = Math.max(this.copyToken(clientId), sessions.claiming.has(clientId) ? intent : unlisted)
      this.pending.delete(clientId)
      if (token === unlisted) own.delete(clientId)
      else own.set(clientId, token)
      if (body.float64(token).text(clientId).length < frameBytes && at < clientIds.length - 1) continue
      for (const peer of bus.peers.keys()) this.send(peer)
      body.reset().uint8(Part.Changes)
    }
  }

  linkUp(peer: string): void {
    // The former list stays in use, but it does not count as whole.
    this.listOf(peer).next ??= new Map()
    this.unsent.set(peer, null)
    this.sendWhole()
  }

  linkDown(peer: string): void {
    this.unsent.delete(peer)
  }

  /** The list follows the connection records. So the peer can tell an ended session from one that is replaced. */
  sendWhole(): void {
    const { body, options: { bus, post, reconciler: { records } }, unsent } = this
    let frames = framesPerTurn
    for (const [peer, rest] of unsent) {
      if (rest === null && !records.hasSentAll(peer)) continue
      const entries = rest ?? this.own.entries()
      while (unsent.has(peer) && !bus.isCongested(peer)) {
        if (frames === 0) return post(() => this.sendWhole())
        const isFirst = unsent.get(peer) === null
        body.reset().uint8(isFirst ? Part.Begin : Part.Changes)
        for (let next = entries.next(); next.done !== true; next = entries.next()) {
          if (body.float64(next.value[1]).text(next.value[0]).length >= frameBytes) break
        }
        const isLast = !isFirst && body.length === 1
        if (isLast) body.reset().uint8(Part.End)
        if (isLast) unsent.delete(peer)
        else unsent.set(peer, entries)
        frames--
        if (!this.send(peer)) break
      }
    }
  }

  /** If the link has no room, the peer gets the whole list again later. */
  private send(peer: string): boolean {
    const isSent = this.options.bus.send(peer, FrameKind.Index, this.body.written())
    if (!isSent) this.unsent.set(peer, null)
    return isSent
  }
}
