// Exchanges views with the other nodes: the alerts of each one, and what its channels have been told. A node sends its
// view when it has changed, and before each notification. The response is the view of the peer. There is no consensus:
// a node that hears nothing acts alone, because a duplicate is better than silence.
// Invariant: a view counts only while the link that has brought it is up.
import type { Peer } from "../../../cluster/Bus.ts"
import type { PeerRequests } from "../../../cluster/requests/PeerRequests.ts"
import { type NodeView, viewRequest } from "./viewRequest.ts"

export interface Peers {
  readonly requests: Pick<PeerRequests, "ask">
  readonly links: ReadonlyMap<string, Peer>
  /** Also true for a member that is down. */
  readonly isMember: (node: string) => boolean
  /** True while this node leaves its cluster, and afterwards. The others have its alerts then. */
  readonly isOut: () => boolean
}

interface OfLink {
  view?: NodeView | undefined
  /** The digest of the last view that the peer has got. */
  told?: string
  /** A peer that does not respond is asked again from this time on. */
  retryAt?: number
}

const retryMillis = 5_000

export class PeerViews {
  private readonly peers: Peers
  private readonly byLink = new WeakMap<Peer, OfLink>()
  private readonly onView: (view: NodeView, isNew: boolean) => void

  constructor(peers: Peers, onView: (view: NodeView, isNew: boolean) => void) {
    this.peers = peers
    this.onView = onView
  }

  /** By the names of the nodes. */
  get views(): ReadonlyMap<string, NodeView> {
    return new Map([...this.peers.links].flatMap(([name, link]) => {
      const view = this.byLink.get(link)?.view
      return view === undefined ? [] : [[name, view]]
    }))
  }

  /** True for a member whose alerts this node cannot know now. */
  isUnknown(node: string): boolean {
    if (this.peers.isOut()) return true
    const link = this.peers.links.get(node)
    return (link && this.byLink.get(link)?.view)?.isSettled !== true && this.peers.isMember(node)
  }

  take(node: string, view: NodeView): void {
    const link = this.peers.links.get(node)
    if (link === undefined) return
    const known = this.of(link)
    // A response can overtake a request.
    if (view.now < (known.view?.now ?? 0)) return
    const isNew = view.digest !== known.view?.digest
    known.view = view
    this.onView(view, isNew)
  }

  /** Sends the view to the peers that lack it, or to all. Two nodes without channels have nothing to exchange. */
  async exchange(own: NodeView, toAll: boolean): Promise<void> {
    await Promise.all([...this.peers.links].map(async ([name, link]) => {
      const known = this.of(link)
      if (own.channels.length + (known.view?.channels.length ?? 0) === 0 && known.told === undefined) return
      if (!toAll && (known.told === own.digest || own.now < (known.retryAt ?? 0))) return
      const result = await this.peers.requests.ask(viewRequest, name, own)
      if ("error" in result) {
        known.view = undefined
        known.told = ""
        known.retryAt = own.now + retryMillis
      } else {
        known.told = own.digest
        if (this.peers.links.get(name) === link) this.take(name, result.response)
      }
    }))
  }

  private of(link: Peer): OfLink {
    const known = this.byLink.get(link) ?? {}
    this.byLink.set(link, known)
    return known
  }
}
