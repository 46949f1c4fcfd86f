// Keeps each device in the list of one node: the one where it connected last. A node asks its peers in batches for the
// ids that are new to it. Of two entries the one with the later connection stays, and takes in the other one. A new link
// compares all ids, which repairs splits and restarts. No client waits for any of this. A part of the cluster.
// Invariant: a node drops an entry only after another node has taken it in.
import { Effect } from "effect"
import { TokenBucket } from "../../base/std/TokenBucket.ts"
import type { BusPart, Peer } from "../../cluster/Bus.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import { slowdownOf } from "../../config/crowding.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import { giveToFirst } from "../../manage/cluster/giveToFirst.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { HandOver, Receivers } from "../../store/StoredState.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"
import type { Device } from "./Device.ts"
import { type DeviceRecord, shifted } from "./DeviceRecord.ts"
import type { DevicePeers, Devices, RefusedLogin } from "./Devices.ts"

interface Entry {
  readonly clientId: string
  readonly isOnline: boolean
  readonly record: DeviceRecord
}

/** The times of the records are of the sender's clock, which shows `now` while its system clock shows `systemNow`. */
interface Entries {
  readonly now: number
  readonly systemNow: number
  readonly entries: ReadonlyArray<Entry>
}

/** An entry as its node has sent it: its client id and the time of its connection. */
type Version = readonly [clientId: string, connectedAt: number]

/** The response has the entries of these ids. */
const findRequest = requestKind<
  { ids: ReadonlyArray<string>; refused: ReadonlyArray<RefusedLogin>; dismissed: ReadonlyArray<string> },
  Entries
>(
  "devices find",
  { maxDelayMillis: 0 }
)
/** The receiver takes in the entries, and drops those of its own that the sender has taken in. */
const settleRequest = requestKind<Entries & { readonly taken: ReadonlyArray<Version> }, boolean>("devices settle")
/** The response comes when the entries are on disk. */
const moveRequest = requestKind<Entries, boolean>("devices move", { limitMillis: 30_000 })

const idsAtOnce = 1_000
/** Above this many waiting ids, a peer gets all ids instead. */
const maxWaiting = 100_000
/** Further refusals within one batch are not passed on. A device that is refused tries again. */
const maxRefusals = 200
const retryMillis = 5_000
/** A smaller difference between two system clocks may be the delay of the request. */
const skewMillis = 5_000

const longestRoundMillis = 10_000
/** The time between two rounds under load. Each node asks each peer, so it grows with the square of their number. */
const roundMillis = (peers: number): number => Math.min(longestRoundMillis, 4 * peers * peers)

/** The ids and refusals that wait to be sent to one peer. */
class Outstanding {
  ids: Array<string> = []
  refused: Array<RefusedLogin> = []
  dismissed: Array<string> = []
  /** Set while all ids are compared. */
  all: Iterator<Device | undefined> | undefined = undefined
  isBusy = false
  retryAt = 0

  get isEmpty(): boolean {
    return this.ids.length === 0 && this.refused.length + this.dismissed.length === 0 && this.all === undefined
  }

  get fillsRequest(): boolean {
    return this.all !== undefined || this.ids.length >= idsAtOnce
  }
}

type Needs = Parts<"journal" | "scheduler" | "currentSettings">

export class DeviceSync implements BusPart, DevicePeers, HandOver {
  private readonly peers = new Map<string, Outstanding>()
  private readonly node: PreparedNode
  private readonly devices: Devices
  private readonly core: Needs
  /** A token is a millisecond of `roundMillis`. So a node that has been quiet asks at once. */
  private readonly rounds: TokenBucket
  private readonly timeout: { readonly limitMillis: number }

  /** Call this before the first link is up. */
  constructor(node: PreparedNode, devices: Devices, core: Needs) {
    this.node = node
    this.devices = devices
    this.core = core
    const { currentSettings: settings, journal, scheduler } = core
    this.rounds = new TokenBucket(1_000, 2 * longestRoundMillis, scheduler.now)
    this.timeout = { limitMillis: findRequest.limitMillis * slowdownOf(settings) }
    node.requests.serve(findRequest, ({ dismissed, ids, refused }) => {
      for (const clientId of dismissed) devices.dismiss(clientId)
      for (const login of refused) devices.noteRefusal(login)
      return this.entriesOf(ids.flatMap((clientId) => devices.find(clientId) ?? []))
    })
    node.requests.serve(settleRequest, (request) => {
      for (const { clientId, record } of this.received(request)) devices.takeIn(clientId, record)
      for (const version of request.taken) this.dropUnlessChanged(version)
      return true
    })
    node.requests.serve(moveRequest, (request) => {
      for (const { clientId, record } of this.received(request)) devices.takeIn(clientId, record, true)
      return Effect.runPromise(Effect.as(awaitBatch(journal, journal.barrier()), true))
    })
    devices.peers.set(this)
    node.cluster.add(this)
  }

  get isSettled(): boolean {
    return [...this.peers.values()].every(({ ids, isBusy }) => ids.length === 0 && !isBusy)
  }

  announce(clientId: string): void {
    for (const peer of this.peers.values()) if (peer.ids.push(clientId) > maxWaiting) this.compareAll(peer)
  }

  passOn(login: RefusedLogin): void {
    for (const { refused } of this.peers.values()) if (refused.length < maxRefusals) refused.push(login)
  }

  dismiss(clientId: string): void {
    for (const { dismissed } of this.peers.values()) if (dismissed.length < maxWaiting) dismissed.push(clientId)
  }

  /** One of the two nodes is enough to find the ids that both have. */
  linkUp({ name }: Peer): void {
    const peer = new Outstanding()
    this.peers.set(name, peer)
    if (this.node.membership.self < name) this.compareAll(peer)
  }

  linkDown({ name }: Peer): void {
    this.peers.delete(name)
  }

  tick(): void {
    const { now } = this.core.scheduler
    let isRound: boolean | undefined
    for (const [name, peer] of this.peers) {
      if (peer.isEmpty || peer.isBusy || now < peer.retryAt) continue
      if (!peer.fillsRequest) isRound ??= this.rounds.take(roundMillis(this.peers.size), now)
      if (peer.fillsRequest || isRound) void this.tell(name, peer)
    }
  }

  held(): number {
    return this.devices.size
  }

  readonly move = Effect.fnUntraced(function* (this: DeviceSync, receivers: Receivers) {
    const all = this.devices.all()[Symbol.iterator]()
    for (let turn = 0, isDone = false; !isDone; turn++) {
      const some: Array<Device> = []
      isDone = takeSome(all, (device) => some.push(device))
      if (some.length === 0) continue
      const names = receivers()
      const first = turn % names.length
      yield* giveToFirst(
        [...names.slice(first), ...names.slice(0, first)],
        (name) => this.node.requests.ask(moveRequest, name, this.entriesOf(some, "its node left the cluster"))
      )
      for (const { clientId } of some) this.devices.forget(clientId)
    }
  })

  private compareAll(peer: Outstanding): void {
    peer.ids = []
    peer.all = this.devices.all()[Symbol.iterator]()
  }

  private async tell(name: string, peer: Outstanding): Promise<void> {
    peer.isBusy = true
    // A few ids wait for the next round, so that each request is worth its cost.
    do {
      const ids = peer.ids.splice(0, idsAtOnce)
      if (peer.all !== undefined && takeSome(peer.all, ({ clientId }) => ids.push(clientId))) peer.all = undefined
      const error = await this.compare(name, ids, peer.refused.splice(0), peer.dismissed.splice(0, idsAtOnce))
      if (error === "unsupported" && this.peers.get(name) === peer) this.peers.delete(name)
      if (error === undefined) continue
      peer.ids.push(...ids)
      peer.retryAt = this.core.scheduler.now + retryMillis
      break
    } while (peer.fillsRequest)
    peer.isBusy = false
  }

  /** Returns the error of a request that has failed. */
  private async compare(
    name: string,
    ids: ReadonlyArray<string>,
    refused: ReadonlyArray<RefusedLogin>,
    dismissed: ReadonlyArray<string>
  ) {
    if (ids.length + refused.length + dismissed.length === 0) return undefined
    const { devices, node: { membership, requests } } = this
    const found = await requests.ask(findRequest, name, { ids, refused, dismissed }, this.timeout)
    if (!("response" in found)) return found.error
    const taken: Array<Version> = []
    const given: Array<Device> = []
    for (const [at, { clientId, isOnline, record }] of this.received(found.response).entries()) {
      const own = devices.find(clientId)
      // If both nodes have a connection, the cluster closes one. Its node then announces the id again.
      if (own === undefined || (own.isOnline && isOnline)) continue
      const lead = own.connectedAt - record.connected_at
      if (own.isOnline || (!isOnline && (lead > 0 || (lead === 0 && membership.self < name)))) {
        devices.takeIn(clientId, record)
        taken.push([clientId, found.response.entries[at]?.record.connected_at ?? 0])
      } else given.push(own)
    }
    if (taken.length === 0 && given.length === 0) return undefined
    const settled = await requests.ask(settleRequest, name, { ...this.entriesOf(given), taken }, this.timeout)
    if (!("response" in settled)) return settled.error
    for (const { clientId, connectedAt } of given) this.dropUnlessChanged([clientId, connectedAt])
    return undefined
  }

  private dropUnlessChanged([clientId, connectedAt]: Version): void {
    const device = this.devices.find(clientId)
    if (device === undefined) return
    if (!device.isOnline && device.connectedAt === connectedAt) this.devices.drop(clientId)
    else this.announce(clientId)
  }

  /** With `reason`, connections count as ended. */
  private entriesOf(devices: ReadonlyArray<Device>, reason?: string): Entries {
    const clocks = this.clocks
    const entries = devices.map((device) => ({
      clientId: device.clientId,
      isOnline: device.isOnline,
      record: device.record(clocks.now, reason, "node_left")
    }))
    return { ...clocks, entries }
  }

  /** Converts the times to this node's clock. It trusts the system clocks only if they agree. */
  private received({ entries, now, systemNow }: Entries): ReadonlyArray<Entry> {
    const own = this.clocks
    const delay = own.systemNow - systemNow
    const millis = own.now - now - (Math.abs(delay) < skewMillis ? delay : 0)
    // Both clocks count whole ms.
    return Math.abs(millis) <= 2 ? entries : entries.map((one) => ({ ...one, record: shifted(one.record, millis) }))
  }

  private get clocks() {
    // oxlint-disable-next-line no-restricted-properties -- Only the system clocks of two nodes can be compared.
    return { now: this.core.scheduler.clock.now(), systemNow: Date.now() }
  }
}

/** Takes the devices of one request. Returns true after the last one. */
const takeSome = (all: Iterator<Device | undefined>, take: (device: Device) => void): boolean => {
  for (let left = idsAtOnce; left > 0; left--) {
    const { done, value } = all.next()
    if (done === true) return true
    if (value !== undefined) take(value)
  }
  return false
}
