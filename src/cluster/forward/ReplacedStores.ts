// Recognizes a peer that returns with another store, as after a reinstall or a restore. That store lacks sessions for
// which this node has kept messages, so Redelivery.ts copies these to the sessions that their clients have now. This
// code runs in the cluster's turns.
// Invariant: such a peer gets no kept message before the copies are made, because its acknowledgement deletes them.
import { Buffer } from "node:buffer"
import { tryOr } from "../../base/std/errors.ts"
import { SetOnce, Signal } from "../../base/std/hooks.ts"
import { peerStoreKind } from "../../store/workers/storedMember.ts"
import type { BusPart, MemberChange, MembersListener, Peer } from "../Bus.ts"
import * as Layout from "../Layout.ts"
import type { RouteExchange } from "../routes/RouteExchange.ts"
import type { Position } from "./Entry.ts"
import type { StoreId } from "./FirstPosition.ts"
import type { ForwardContext, Forwarder } from "./Forwarder.ts"
import type { Redelivery } from "./Redelivery.ts"

export interface Replacement {
  readonly node: string
  /** True if the former store had persistent sessions or durable subscriptions. */
  readonly hadSessions: boolean
  /** True if its clock was before its former start. Deduplication windows can then take its new messages for old ones. */
  readonly isBehind: boolean
  /** The messages that were kept for the node, and those among them that have found no subscription. */
  readonly kept: number
  readonly lost: number
}

export interface ReplacedStoresOptions extends ForwardContext {
  readonly forwarder: Pick<Forwarder, "isClosed" | "pendingFor" | "wake">
  readonly redelivery: Pick<Redelivery, "replace">
  readonly routes: Pick<RouteExchange, "hasDurable" | "isCurrent">
  readonly onReplaced?: (replacement: Replacement) => void
}

const KnownStore = Layout.struct({ since: Layout.uint64, start: Layout.uint64 })
type KnownStore = Layout.Type<typeof KnownStore>

interface Suspect {
  readonly store: KnownStore
  readonly hadSessions: boolean
  /** False: the peer's routes decide. */
  readonly isCertain: boolean
  isCopying: boolean
}

export class ReplacedStores implements BusPart, MembersListener {
  /** Called as soon as a peer is known to have another store. */
  readonly onCertain = new Signal<[peer: string]>()
  /** The routes do not show a persistent session that has no subscription. */
  readonly knowsSessionOn = new SetOnce<(peer: string) => boolean>()
  private readonly options: ReplacedStoresOptions
  /** Undefined if a database owns the sessions. It keeps them, and a new store there follows an adoption. */
  private own: (StoreId & { readonly batch: number }) | undefined
  private readonly known = new Map<string, KnownStore>()
  private readonly suspects = new Map<string, Suspect>()

  constructor(options: ReplacedStoresOptions) {
    this.options = options
  }

  /** Called before the first link is up. `batch` records this start in the store. */
  start(own: StoreId, batch: number): void {
    this.own = { ...own, batch }
  }

  /** A crash can undo the record of this start. The store must not look like an older backup then. */
  get ownStore(): StoreId | undefined {
    const { options: { journal }, own } = this
    return own === undefined || own.batch <= journal.committed ? own : { ...own, start: own.former }
  }

  /** Returns false if the record is damaged. */
  restore(peer: string, value: Uint8Array): boolean {
    const store = tryOr(() => KnownStore.read(Buffer.from(value)), undefined)
    if (store !== undefined) this.known.set(peer, store)
    return store !== undefined
  }

  /** Identifies the store with which the peer has last had a link. Undefined if it is not known. */
  sinceOf(peer: string): number | undefined {
    return this.known.get(peer)?.since
  }

  /** True while the peer must not get its kept messages. */
  holds(peer: string): boolean {
    return this.suspects.has(peer)
  }

  /** The peer has this node's messages up to `position`. A peer with database ownership names no store. */
  heard({ epoch, name }: Peer, position: Position, named: StoreId | undefined): void {
    const [known, suspect] = [this.known.get(name), this.suspects.get(name)]
    if (this.own === undefined || suspect?.isCopying === true) return
    const store = named ?? { since: 0, start: epoch }
    const hadSessions = suspect?.hadSessions ?? this.options.routes.hasDurable(name)
    const isSuspect = known !== undefined &&
      (named === undefined ? epoch !== known.start && position.epoch === 0 && hadSessions : isAnother(named, known))
    if (!isSuspect) return this.accept(name, store)
    const hadAny = hadSessions || this.knowsSessionOn.value?.(name) === true
    this.suspects.set(name, { store, hadSessions: hadAny, isCertain: named !== undefined, isCopying: false })
    if (named !== undefined) this.onCertain.emit(name)
  }

  /** Waits for the routes of all nodes. The workers of one node then have one job, which copies each message once. */
  work(): void {
    const { forwarder, onReplaced, redelivery, routes } = this.options
    if (this.suspects.size === 0 || forwarder.isClosed) return
    const due: Array<Suspect & Pick<Replacement, "kept" | "node">> = []
    for (const [node, suspect] of this.suspects) {
      if (suspect.isCopying || !routes.isCurrent(node)) continue
      suspect.isCopying = suspect.isCertain || !routes.hasDurable(node)
      if (suspect.isCopying) due.push({ node, ...suspect, kept: forwarder.pendingFor(node).messages })
      else this.accept(node, suspect.store)
    }
    if (due.length === 0) return
    redelivery.replace(due.map(({ node }) => node), (lost) => {
      for (const { hadSessions, kept, node, store } of due) {
        const isBehind = store.start > 0 && store.start < (this.known.get(node)?.start ?? 0)
        if (this.suspects.has(node)) this.accept(node, store)
        onReplaced?.({ node, hadSessions, isBehind, kept, lost: lost.get(node) ?? 0 })
      }
    })
  }

  private accept(peer: string, store: KnownStore): void {
    if (this.suspects.delete(peer)) this.options.forwarder.wake()
    const known = this.known.get(peer)
    if (known?.since === store.since && known.start === store.start) return
    this.known.set(peer, store)
    this.options.journal.putRecordLazily(peerStoreKind, peer, KnownStore.write(store))
  }

  tick(): void {
    this.work()
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status !== "left" && status !== "forgotten") return
    this.suspects.delete(name)
    if (this.known.delete(name)) this.options.journal.deleteRecordLazily(peerStoreKind, name)
  }
}

/** An older copy of the same store does not know the last start that this node has seen. */
const isAnother = ({ former, since, start }: StoreId, known: KnownStore): boolean =>
  since !== known.since || (start !== known.start && former < known.start)
