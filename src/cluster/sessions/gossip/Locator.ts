// Finds the latest session of a client from the index, the sessions of this node and the votes of a poll. It only reads.
// Invariant: a session is "nowhere" or "lost" only if no awaited member may have it.
import type { Session } from "../../../broker/session/Session.ts"
import type { ClusterContext } from "../ClusterContext.ts"
import type { ClusterReconciler } from "../reconcile/ClusterReconciler.ts"
import type { Takeover } from "../Takeover.ts"
import { Has, type Poll, Reach, type Vote } from "./Polls.ts"
import { type Entry, intent, isLater, type SessionIndex, tokenOf } from "./SessionIndex.ts"

export interface LocatorOptions extends ClusterContext {
  readonly reconciler: ClusterReconciler
  readonly takeover: Takeover
  readonly index: SessionIndex
}

/** Where the latest session of a client is, after a poll. */
type Location =
  | { readonly _tag: "Nowhere" | "Changing" }
  | { readonly _tag: "Held" | "Absent"; readonly node: string }
  | { readonly _tag: "Lost"; readonly entries: ReadonlyArray<Entry> }

const nothing: Vote = { has: Has.Nothing, token: 0, entries: [] }

export class Locator {
  private readonly options: LocatorOptions
  /** Undefined: it has to be worked out again. */
  private lacking: ReadonlyArray<string> | undefined

  constructor(options: LocatorOptions) {
    this.options = options
  }

  /** Call this when a link, a list or the wait for a member may have changed. */
  refresh(): void {
    this.lacking = undefined
  }

  /** The members that may have any session, because this node lacks their lists. */
  get unlisted(): ReadonlyArray<string> {
    const { bus, index, reconciler: { absences } } = this.options
    return this.lacking ??= [...bus.peers.keys(), ...absences.absent].filter((name) => !index.hasList(name))
  }

  get isComplete(): boolean {
    const { reconciler } = this.options
    return !this.unlisted.some((name) => reconciler.awaited.awaits(name)) && !reconciler.isResyncing
  }

  entriesOf(clientId: string): Vote["entries"] {
    const { bus, reconciler: { awaited } } = this.options
    const reachOf = (node: string) =>
      !awaited.awaits(node) ? Reach.Overdue : bus.peers.has(node) ? Reach.Linked : Reach.Awaited
    return this.options.index.entriesOf(clientId).map((entry) => ({ ...entry, reach: reachOf(entry.node) }))
  }

  /** `doubted` is a copy that counts as if it had not been sent. */
  stateOf(clientId: string, doubted?: Session): Omit<Vote, "entries"> {
    const { index, sessions, takeover } = this.options
    const session = sessions.transfers.current(clientId)
    const isCurrent = session !== undefined && !session.move.isOutdated
    const isSent = isCurrent && session !== doubted &&
      (session.move.sentTo !== "" || session !== sessions.get(clientId))
    if (isSent || index.isPending(clientId) || takeover.arrivals.isReceiving(clientId)) {
      return { has: Has.Change, token: 0 }
    }
    if (isCurrent) return { has: Has.Session, token: tokenOf(session) }
    const token = Math.max(0, index.copyToken(clientId))
    // An order for a connection that has just ended waits until its end is reported.
    return {
      has: token > 0 ? Has.Donor : sessions.services.pendingEnds.has(clientId) ? Has.Session : Has.Nothing,
      token
    }
  }

  /** The word of a voter about itself counts. About other members, the entries of all voters count. */
  locate(clientId: string, poll: Poll, doubted?: Session): Location {
    const { unlisted, voters, votes } = poll
    const { bus, index, reconciler: { awaited, resync } } = this.options
    const own: Vote = { ...this.stateOf(clientId, doubted), entries: this.entriesOf(clientId) }
    const speaks = (node: string) => node === bus.self.name || (voters.has(node) && awaited.awaits(node))
    // The session has reached a voter after its vote.
    const hasSlipped = own.entries.some(({ node, token }) => speaks(node) && token > (votes.get(node) ?? nothing).token)
    if (hasSlipped || resync.followsPause) return { _tag: "Changing" }
    let latest: (Entry & { readonly state: "held" | "awaited" | "lost" }) | undefined
    const unknown = [...poll.awaited].filter((name) => awaited.awaits(name))
    let [absent] = unknown
    for (const [voter, { entries, has, token }] of [[bus.self.name, own] as const, ...votes]) {
      if (!speaks(voter)) continue
      if (has === Has.Change || has === Has.Claim) return { _tag: "Changing" }
      const copy = { node: voter, token, state: has === Has.Session ? "held" : "lost" } as const
      // A stored donor may have the token of its successor.
      const isTie = latest?.token === token && speaks(latest.node) && latest.state !== copy.state
      const isLatest = isTie ? has === Has.Session : isLater(copy, latest)
      if (has !== Has.Nothing && !index.hasEnded(clientId, token) && isLatest) latest = copy
      for (const { node, reach, token } of entries) {
        if (speaks(node) || index.hasEnded(clientId, token)) continue
        const isAwaited = reach === Reach.Awaited || (reach === Reach.Linked && awaited.awaits(node))
        const entry = { node, token, state: isAwaited ? "awaited" : "lost" } as const
        if (isAwaited && token === intent) absent ??= node
        const isSame = latest?.node === node && latest.token === token
        if (isLater(entry, latest) || (isSame && isAwaited)) latest = entry
      }
    }
    if (latest?.state === "awaited") return { _tag: "Absent", node: latest.node }
    if (latest?.state === "held" && unknown.length === 0) return { _tag: "Held", node: latest.node }
    // The successor of a donor may be on any member that has not voted.
    if (latest !== undefined && speaks(latest.node)) {
      const members = [...awaited.members.map(({ name }) => name), ...poll.asked, ...bus.peers.keys()]
      absent ??= members.find((name) => !speaks(name) && awaited.awaits(name))
    }
    if (absent !== undefined) return { _tag: "Absent", node: absent }
    // An overdue member without a list may have had the session.
    const entries = latest === undefined ? Array.from(unlisted, (node) => ({ node, token: intent })) : [latest]
    return entries.length === 0 ? { _tag: "Nowhere" } : { _tag: "Lost", entries }
  }
}
