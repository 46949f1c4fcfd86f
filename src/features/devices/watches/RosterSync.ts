// Sends the changes of the roster to the other nodes, and follows their links. The workers of one node share a disk
// and are restarted, so they keep no roster of each other.
import { Effect } from "effect"
import type { Work } from "../../../base/otp/inSlices.ts"
import { nodeOfWorker } from "../../../config/workerSettings.ts"
import { absentMembers } from "../../../manage/cluster/checks.ts"
import { nodeName, type Parts } from "../../../manage/server/NodeParts.ts"
import { atMost } from "../../../manage/server/pageResponse.ts"
import { rosterRequest } from "./peerRequests.ts"
import type { Roster, RosterRow } from "./Roster.ts"

type Needs = Parts<"clusteredNode" | "currentSettings" | "scheduler">
type Link = { readonly name: string }

const rowsPerRequest = 500

export class RosterSync {
  private readonly node: Needs
  private readonly roster: Roster
  private links: ReadonlyArray<Link> = []
  /** Each link gets one request even without a device, so that its peer knows that this node shares. */
  private readonly greeted = new WeakSet<Link>()
  /** The senders since the last scan. Their links may be lost before the next one. */
  private readonly heard = new Set<string>()

  constructor(node: Needs, roster: Roster) {
    this.node = node
    this.roster = roster
  }

  *follow(all: ReadonlyArray<Link>): Work<void> {
    const { node, roster } = this
    const isWorker = node.currentSettings.node.worker > 0
    const links = all.filter(({ name }) => !isWorker || nodeOfWorker(name) !== nodeOfWorker(nodeName(node)))
    for (const link of this.links) if (!links.includes(link)) yield* roster.strand(link.name)
    for (const peer of this.heard) if (!links.some(({ name }) => name === peer)) yield* roster.strand(peer)
    this.heard.clear()
    for (const link of links) if (!this.links.includes(link)) yield* roster.resendTo(link.name)
    this.links = links
    roster.keepPeers([...links, ...absentMembers(node)].map(({ name }) => name))
  }

  take(peer: string, rows: ReadonlyArray<RosterRow>): void {
    this.heard.add(peer)
    this.roster.take(peer, rows, this.node.scheduler.now)
  }

  readonly send: Effect.Effect<unknown> = Effect.suspend(() =>
    Effect.forEach(this.links, (link) => Effect.promise((signal) => this.sendTo(link, signal)), {
      concurrency: "unbounded"
    })
  )

  /** A node that leaves withdraws nothing, so the receivers of its devices learn which ones are late. */
  private async sendTo(link: Link, signal: AbortSignal): Promise<void> {
    const { node: { clusteredNode, scheduler }, roster } = this
    const unsent = roster.unsentTo(link.name)
    while (clusteredNode?.state === "member" && (unsent.size > 0 || !this.greeted.has(link))) {
      const ids = [...atMost(rowsPerRequest, unsent.keys())]
      for (const clientId of ids) unsent.delete(clientId)
      const request = { node: nodeName(this.node), rows: ids.map((clientId) => roster.rowOf(clientId, scheduler.now)) }
      const result = await clusteredNode.requests.ask(rosterRequest, link.name, request, { signal })
      if ("error" in result && result.error !== "unsupported") return ids.forEach((id) => unsent.set(id, true))
      this.greeted.add(link)
    }
  }
}
