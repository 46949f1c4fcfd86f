// The receipts in a cluster. Each node reports the states of its receivers to the home of their receipt, and keeps them in its
// store until the home has committed them. A report has states, not events, so a repeated one does no harm.
// The id names the first home only by a hash, and a leave moves receipts. So a node asks the members in turn.
import { Effect } from "effect"
import { getOrInsert, sumOf } from "../../base/std/collections.ts"
import { errorMessage } from "../../base/std/errors.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import type { ClusteredNode } from "../../manage/cluster/ClusteredNode.ts"
import { giveToFirst } from "../../manage/cluster/giveToFirst.ts"
import { withRequester } from "../../store/migration/records/receipts.ts"
import { awaitBatch, whenCommittedPaced } from "../../store/whenCommitted.ts"
import { absentAmong } from "./absentAmong.ts"
import type { ArchiveRecords } from "./archive/Archive.ts"
import { maxListed, prefixOf, Receipt } from "./Receipt.ts"
import type { OtherNodes, Receipts, ReceiptsNeeds } from "./Receipts.ts"
import type { Change, Receiver } from "./Receiver.ts"
import { readRow, type ReceiptRow, rowOf } from "./StoredReceipts.ts"

/** Times are ages in ms, because the clocks of two nodes may differ. */
type State = readonly [name: string, state: Change, age: number, reasonCode: number]
type Report = readonly [id: string, states: ReadonlyArray<State>, unfollowed: number, isDoubtful: boolean]
type Held = readonly [id: string, names: ReadonlyArray<string>]
type Moved = readonly [id: string, row: ReceiptRow, archive?: ArchiveRecords]

/** The response has the ids of which the node is not the home. */
const reports = requestKind<ReadonlyArray<Report>, ReadonlyArray<string>>("receipt reports")
/** The response has the ages of the absences, or null for a receipt that the node does not know. */
const holders = requestKind<ReadonlyArray<Held>, ReadonlyArray<ReadonlyArray<[string, number]> | null>>(
  "receipt holders",
  { limitMillis: 1_000, maxDelayMillis: 0 }
)
const moved = requestKind<{ now: number; rows: ReadonlyArray<Moved> }, true>("moved receipts", {
  limitMillis: 30_000
})

const statesAtOnce = 2_000
/** The time of a message and that of its receipt differ by less than this. */
const clockMillis = 1_000
const retryMillis = 500
/** The response to a change waits this long for the reports of that change, in ms. */
const reportMillis = 3_000
/** A receiver takes about this many bytes in the archive. */
const rowBytes = 40

interface Unreported {
  readonly receivers: Set<Receiver>
  /** How many members have said that they are not the home. */
  misses: number
}

export class ReceiptSync implements OtherNodes {
  readonly cluster: ClusteredNode
  private readonly receipts: Receipts
  private readonly node: ReceiptsNeeds
  private readonly unreported = new Map<Receipt, Unreported>()
  /** The receipts for each member that may be their home. One request at a time goes to each. */
  private readonly queues = new Map<string, Set<Receipt>>()
  private readonly busy = new Set<string>()
  /** The receipts that wait for a first other member. */
  private readonly unplaced = new Set<Receipt>()
  private readonly leaving = new Set<Receipt>()
  private isDue = false
  private membersChangedAt: number

  constructor(receipts: Receipts, node: ReceiptsNeeds, cluster: ClusteredNode) {
    this.receipts = receipts
    this.node = node
    this.cluster = cluster
    this.membersChangedAt = this.now
    const { requests } = cluster
    requests.serve(reports, (all, { peer }) => this.onReports(all, peer))
    requests.serve(holders, (all) => all.map((one) => this.onHolders(one)))
    requests.serve(moved, ({ now, rows }, { peer }) => this.onMoved(rows, this.now - now, peer))
    for (const receipt of receipts.all.values()) if (receipt.request === undefined) this.reportAll(receipt)
  }

  private get now(): number {
    return this.node.scheduler.now
  }

  get members(): ReadonlyArray<string> {
    return [...new Set([...this.cluster.routes.others(), ...this.cluster.links.peers.keys()])]
  }

  get count(): number {
    return this.cluster.links.peers.size
  }

  get completeMillis(): number {
    return this.cluster.routes.members.areAllLinked ? this.now - this.membersChangedAt : 0
  }

  keepsMessagesOf(time: number): boolean {
    const { forwarder } = this.cluster.routes
    return this.members.some((name) => (forwarder.stream(name).oldest?.receivedAt ?? Infinity) <= time + clockMillis)
  }

  isLinked(node: string): boolean {
    return this.cluster.links.peers.has(node)
  }

  /** The likely home comes first. */
  candidates(id: string): ReadonlyArray<string> {
    const isLikely = (name: string) => Number(id.startsWith(prefixOf(name)))
    return this.members.toSorted((one, other) => isLikely(other) - isLikely(one) || (one < other ? -1 : 1))
  }

  // --- reports -----------------------------------------------------------------------------------------------------

  report(receipt: Receipt, receiver?: Receiver): void {
    let unreported = this.unreported.get(receipt)
    if (unreported === undefined) {
      this.unreported.set(receipt, unreported = { receivers: new Set(), misses: 0 })
      this.unplaced.add(receipt)
    }
    if (receiver !== undefined) unreported.receivers.add(receiver)
    this.sendAfter(receipt.batch)
  }

  private reportAll(receipt: Receipt): void {
    this.report(receipt)
    for (const receiver of receipt.receivers) this.report(receipt, receiver)
  }

  private sendAfter(batch: number): void {
    if (this.isDue) return
    this.isDue = true
    const { journal, scheduler } = this.node
    whenCommittedPaced(journal, batch, () => scheduler.enqueue({ run: () => this.send() }))
  }

  private send(): void {
    this.isDue = false
    for (const [peer, queue] of this.queues) {
      if (this.isLinked(peer) || this.members.includes(peer)) continue
      this.queues.delete(peer)
      for (const receipt of queue) this.unplaced.add(receipt)
    }
    for (const receipt of this.unplaced) {
      const candidates = this.candidates(receipt.id)
      const peer = candidates[(this.unreported.get(receipt)?.misses ?? 0) % candidates.length]
      if (peer === undefined) break
      this.unplaced.delete(receipt)
      getOrInsert(this.queues, peer, () => new Set()).add(receipt)
    }
    for (const [peer, queue] of this.queues) if (queue.size > 0 && !this.busy.has(peer)) void this.sendTo(peer, queue)
  }

  /** A link has come, or a member has gone. It may have lost its store. */
  membersChanged(): void {
    this.membersChangedAt = this.now
    this.sendAfter(0)
    const open = [...this.receipts.all.values()].filter(({ open, request }) => open > 0 && request !== undefined)
    void this.verify(open.map((receipt) => [receipt, []]))
  }

  private async sendTo(peer: string, queue: Set<Receipt>): Promise<void> {
    if (!this.isLinked(peer)) return
    const taken = this.take(queue)
    if (taken.size === 0) return
    this.busy.add(peer)
    const all = Array.from(taken, ([receipt, receivers]) => this.reportOf(receipt, receivers))
    const result = await this.cluster.requests.ask(reports, peer, all)
    // A build without receipts is the home of none.
    const lacksReceipts = "error" in result && result.error === "unsupported"
    const unknown = new Set("response" in result ? result.response : [])
    for (const [receipt, receivers] of taken) {
      const isMiss = lacksReceipts || unknown.has(receipt.id)
      this.conclude(receipt, queue, isMiss || "error" in result ? receivers : undefined, isMiss)
    }
    if ("error" in result && !lacksReceipts) await new Promise((resolve) => setTimeout(resolve, retryMillis).unref?.())
    this.busy.delete(peer)
    this.sendAfter(0)
  }

  /** The arrival of a message follows its receivers, because the home then takes their list as complete. */
  private take(queue: Set<Receipt>): ReadonlyMap<Receipt, ReadonlyArray<Receiver>> {
    const { committed } = this.node.journal
    const taken = new Map<Receipt, Array<Receiver>>()
    let room = statesAtOnce
    for (const receipt of queue) {
      const { receivers = new Set<Receiver>() } = this.unreported.get(receipt) ?? {}
      if (receipt.batch > committed) this.sendAfter(receipt.batch)
      const ready: Array<Receiver> = []
      for (const receiver of receivers) {
        if (receiver.batch > committed || room-- <= 0) break
        ready.push(receiver)
        receivers.delete(receiver)
      }
      if (ready.length > 0 || receivers.size === 0) taken.set(receipt, ready)
      if (--room <= 0) break
    }
    return taken
  }

  private reportOf({ doubtUntil, id, unfollowed }: Receipt, receivers: ReadonlyArray<Receiver>): Report {
    const { now } = this
    const states = receivers.map(({ at, name, reasonCode, state }): State => [name, state, now - at, reasonCode])
    return [id, states, unfollowed, now < doubtUntil]
  }

  /** `unsent` are the receivers that the home has not got. */
  private conclude(
    receipt: Receipt,
    queue: Set<Receipt>,
    unsent: ReadonlyArray<Receiver> | undefined,
    isMiss: boolean
  ) {
    const { receipts } = this
    const unreported = this.unreported.get(receipt)
    // The second round finds a receipt that has moved during the first one.
    const isOrphan = unreported !== undefined && isMiss && ++unreported.misses >= 2 * this.members.length
    if (isOrphan && receipt.request === undefined) receipts.remove(receipt)
    const isOver = receipts.all.get(receipt.id) !== receipt || receipt.request !== undefined
    if (unreported !== undefined && unsent !== undefined && !isOver) {
      const all = [...unsent, ...unreported.receivers]
      unreported.receivers.clear()
      for (const receiver of all) unreported.receivers.add(receiver)
      if (isMiss && queue.delete(receipt)) this.unplaced.add(receipt)
      return
    }
    if (!isOver && (unreported?.receivers.size ?? 0) > 0) return
    queue.delete(receipt)
    this.unreported.delete(receipt)
    if (isOver) return
    const held = sumOf(
      [...receipt.groups(this.node.journal.committed)],
      ([{ isHeldHere }, count]) => isHeldHere ? count : 0
    )
    if (held === 0) receipts.remove(receipt)
    else if (receipt.receivers.length > 2 * held + maxListed) receipts.shorten(receipt, ({ isHeldHere }) => isHeldHere)
  }

  private async onReports(all: ReadonlyArray<Report>, peer: string): Promise<ReadonlyArray<string>> {
    const unknown: Array<string> = []
    let batch = 0
    for (const report of all) {
      const receipt = this.receipts.all.get(report[0])
      if (receipt?.request === undefined) unknown.push(report[0])
      else if (this.leaving.has(receipt)) throw new Error("the receipt moves to another member")
      else batch = Math.max(batch, this.takeReport(receipt, peer, report))
    }
    await new Promise<void>((resolve) => whenCommittedPaced(this.node.journal, batch, resolve))
    return unknown
  }

  private takeReport(receipt: Receipt, peer: string, [, states, unfollowed, isDoubtful]: Report): number {
    const { now, receipts } = this
    for (const [name, state, age, reasonCode] of states) {
      const receiver = receipts.receiverOf(receipt, name)
      if (receiver !== undefined) {
        receipts.apply(receipt, receiver, peer, state, { at: now - age, isDoubtful, reasonCode })
      }
    }
    if (unfollowed > receipt.unfollowed) {
      receipt.unfollowed = unfollowed
      receipts.touch(receipt)
    }
    return receipt.batch
  }

  // --- readers -----------------------------------------------------------------------------------------------------

  /** Resolves when the home has the changes of this node's receivers, or after a short time. */
  async whenReported(id: string): Promise<void> {
    const [receipt, until] = [this.receipts.all.get(id), this.now + reportMillis]
    while (receipt !== undefined && this.unreported.has(receipt) && this.node.scheduler.refresh() < until) {
      await new Promise((resolve) => setTimeout(resolve, 10))
    }
  }

  /** The other nodes that have copies of the message. */
  holdersOf(receipt: Receipt): ReadonlySet<string> {
    return new Set([...receipt.groups(this.node.journal.committed)].flatMap(([{ nodes }]) => nodes))
  }

  /** Returns since when the clients with these names are away, and corrects the receipt if a node has forgotten it. */
  askHolders(receipt: Receipt, names: ReadonlyArray<string>): Promise<Array<[string, number]>> {
    return this.verify([[receipt, names]])
  }

  /** Asks the nodes that hold copies. The copies of a node that has left or lost its store are unknown from then on. */
  private async verify(
    all: ReadonlyArray<readonly [Receipt, ReadonlyArray<string>]>
  ): Promise<Array<[string, number]>> {
    const byNode = new Map<string, Array<(typeof all)[number]>>()
    for (const one of all) {
      for (const node of this.holdersOf(one[0])) getOrInsert(byNode, node, () => []).push(one)
    }
    const absences = await Promise.all(Array.from(byNode, async ([node, asked]) => {
      const result = this.members.includes(node)
        ? await this.cluster.requests.ask(holders, node, asked.map(([{ id }, names]): Held => [id, names]))
        : { response: asked.map(() => null) }
      if ("error" in result) return []
      return asked.flatMap(([receipt], at) => result.response[at] ?? this.forgetHolder(receipt, node))
    }))
    return absences.flat().map(([name, age]) => [name, this.now - age])
  }

  private forgetHolder(receipt: Receipt, node: string): [] {
    if (this.receipts.all.get(receipt.id) !== receipt) return []
    for (const one of receipt.receivers) if (one.isHeldBy(node)) this.receipts.apply(receipt, one, node, "moved")
    return []
  }

  private onHolders([id, names]: Held): ReadonlyArray<[string, number]> | null {
    if (!this.receipts.all.has(id)) return null
    return absentAmong(this.node, names).map(([name, leftAt]) => [name, this.now - leftAt])
  }

  // --- a leave -----------------------------------------------------------------------------------------------------

  /** Gives all receipts to other members, after the sessions have moved. */
  readonly handOver = Effect.fnUntraced({ self: this }, function* (receivers: () => ReadonlyArray<string>) {
    const { cluster: { requests }, leaving, receipts } = this
    while (receipts.all.size > 0) {
      let room = statesAtOnce
      for (const receipt of receipts.all.values()) {
        leaving.add(receipt)
        if ((room -= 1 + receipt.receivers.length + receipt.diskBytes / rowBytes) <= 0) break
      }
      const batches = new Map<Receipt, number>()
      yield* Effect.tryPromise({
        try: () => this.readLeaving(batches),
        catch: (error) => ({ message: errorMessage(error) })
      }).pipe(
        Effect.flatMap((rows) =>
          giveToFirst(receivers(), (peer) => requests.ask(moved, peer, { now: this.now, rows }))
        ),
        Effect.ensuring(Effect.sync(() => leaving.clear()))
      )
      for (const [receipt, batch] of batches) if (receipt.batch === batch) receipts.remove(receipt)
    }
  })

  /** `batches` gets the last change of each receipt that the result has. */
  private async readLeaving(batches: Map<Receipt, number>): Promise<ReadonlyArray<Moved>> {
    const { archive } = this.receipts
    const all: Array<Moved> = []
    await archive.committed()
    for (const receipt of this.leaving) {
      // A row that names an archived receiver is older than the records that are read after it.
      const row = rowOf(receipt)
      batches.set(receipt, receipt.batch)
      all.push([receipt.id, row, await archive.records(receipt)])
    }
    return all
  }

  /** `offset` turns a time of the peer into one of this node. */
  private async onMoved(rows: ReadonlyArray<Moved>, offset: number, peer: string): Promise<true> {
    const { cluster, node: { journal }, receipts } = this
    if (cluster.state !== "member") throw new Error("it leaves too")
    for (const [id, row, records = []] of rows) {
      const theirs = readRow(new Receipt(id, undefined, 0), row)
      const own = receipts.all.get(id) ?? receipts.begin(id)
      theirs.request &&= withRequester(theirs.request)
      if (theirs.request !== undefined) receipts.becomeHome(own, theirs, offset)
      for (const receiver of theirs.receivers) this.merge(own, receiver, offset, peer)
      receipts.takeArchive(own, theirs, records)
      receipts.touch(own)
    }
    await Effect.runPromise(awaitBatch(journal, journal.barrier()))
    return true
  }

  /** A copy that the peer still holds is unknown from now on. This node knows its own copies better. */
  private merge(receipt: Receipt, theirs: Receiver, offset: number, peer: string): void {
    const { receipts } = this
    const own = receipts.receiverOf(receipt, theirs.name)
    if (own === undefined) return
    const details = { at: theirs.at + offset, reasonCode: theirs.reasonCode }
    const nodes = theirs.nodes.filter((node) => node !== this.cluster.membership.self)
    for (const node of nodes) receipts.apply(receipt, own, node, theirs.state, details)
    receipts.apply(receipt, own, peer, theirs.isOpen ? "moved" : theirs.state, details)
  }
}
