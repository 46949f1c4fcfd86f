// The devices of this node: each client id that has logged in here last. A client gets its entry when it disconnects.
// Until then its connection has all values, so a CONNECT and a connected client cost nothing here.
// A `clientId` is a `clientKeyOf`, so that of a tenant's device contains the tenant.
// A client whose verified login has a label is listed under that login (DeviceLogins.ts).
// Invariant: no newcomer displaces an established, named or watched device.
import type { UserDatabase } from "../../access/users/UserDatabase.ts"
import type { Work } from "../../base/otp/inSlices.ts"
import { networkKey } from "../../base/platform/addresses.ts"
import { withoutPort } from "../../base/platform/hostPort.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { SetOnce, Signal } from "../../base/std/hooks.ts"
import { Shares } from "../../base/std/Shares.ts"
import type { DeviceConnection } from "../../broker/connection/ConnectionServices.ts"
import { ownMemory } from "../../broker/session/memoryGuard.ts"
import type { Sessions } from "../../broker/session/Sessions.ts"
import { clientKeyOf, isAssignedClientId, sessionIdOf, shownId, tenantOfSession } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import { qualifiedUserName, shortUserName, tenantNameOf } from "../../config/tenantNames.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { EventInfo } from "../../metrics/ClientEvents.ts"
import type { NamedRecords } from "../../store/ReplicatedRecords.ts"
import { deviceListFull } from "./alerts.ts"
import { Device, stayMillis } from "./Device.ts"
import type { DeviceLabel } from "./DeviceLabel.ts"
import { DeviceLogins, keyIn, loginKeysOf } from "./DeviceLogins.ts"
import {
  clientIdOf,
  type DeviceRecord,
  hasNeverConnected,
  isEstablished,
  joinRecords,
  longestText,
  mayBeStored,
  neverSeen,
  pack,
  slotOf,
  timelineIn,
  unpack
} from "./DeviceRecord.ts"
import type { WatchSettings } from "./settings/watches.ts"
import { deviceSelector } from "./watches/selection.ts"
import { causeOfEnd, causeOfRefusal } from "./state/causeOf.ts"
import { decideStatus, type DeviceFacts, type Status } from "./state/decideStatus.ts"
import { advanced, condensed, lastStateOf } from "./timeline/Timeline.ts"

export type DeviceState = "online" | "silent" | "offline" | "refused"

/** The watches, as the list sees them. */
export interface DeviceWatcher {
  /** The devices behind gateways, which have no entry here. */
  readonly sensors?: {
    readonly isListing: boolean
    all(): Iterable<Device>
    find(id: string): Device | undefined
    remove(id: string): void
  }
  /** A watched device does not expire, and is stored from its first connection on. */
  isWatched(device: Device): boolean
  /** The device is removed, so no watch may miss it. */
  forget(clientId: string): void
  /** Only asked for a device that is online. */
  isSilent(device: Device): boolean
  /** True if a watch has waited too long for its connection. Only asked for a device that is offline. */
  isOverdue(device: Device): boolean
  /** The key of the summary that reports its failure. `shownClient` makes the subject of it. */
  summaryOf(device: Device): string | undefined
}

/** A refused CONNECT, with the names that it claims. */
export interface RefusedLogin {
  readonly clientId: string
  readonly userName: string
  readonly address: string
  readonly reason: string
  /** A `Cause`. */
  readonly cause: string
}

/** The other nodes of the cluster. Neither method waits. */
export interface DevicePeers {
  /** True if the peers have responded to all announcements. */
  readonly isSettled: boolean
  /** Another node may have an entry of this device too. */
  announce(clientId: string): void
  /** This node has no entry of that client id. */
  passOn(login: RefusedLogin): void
  /** This client id is now listed under its login, so an entry of it is out of date. */
  dismiss(clientId: string): void
}

interface DevicesNode extends Parts<"counters" | "journal" | "log" | "scheduler" | "tenants"> {
  readonly builtIn: { readonly users: Pick<UserDatabase, "find"> }
  readonly sessions: Sessions
  readonly live: { readonly current: Settings }
}

/** A device that reports once a day returns within this time. */
const newcomerMillis = 25 * 60 * 60_000
const bytesPerDevice = 300
const memoryShare = 0.05

export const isDeviceId = (clientKey: string): boolean => {
  const clientId = shownId(clientKey)
  return clientId !== "" && clientId.length <= longestText && !isAssignedClientId(clientId)
}

const keyOf = ({ subject: { clientId, tenant } }: DeviceConnection): string =>
  tenant === undefined ? clientId : sessionIdOf(clientId, tenant)

/** The key of a tenant, or else the hash of a user or an address. */
const ownerOf = (clientId: string, packed: string): string => tenantOfSession(clientId) ?? String(slotOf(packed))

const selectors = new WeakMap<WatchSettings, ReturnType<typeof deviceSelector>>()

const selectorOf = (watch: WatchSettings) => {
  const selector = selectors.get(watch) ?? deviceSelector(watch)
  selectors.set(watch, selector)
  return selector
}

const isTenant = (owner: string): boolean => owner.includes("@")

export class Devices {
  readonly labels: NamedRecords<DeviceLabel>
  readonly logins = new DeviceLogins()
  readonly watcher = new SetOnce<DeviceWatcher>()
  /** Returns the start of the silence that covers a device. */
  readonly maintenance = new SetOnce<(clientId: string) => number | undefined>()
  readonly peers = new SetOnce<DevicePeers>()
  /** The ids whose records the store has to write or delete. It is undefined without a store. */
  unsaved: Set<string> | undefined = undefined
  /** The store has to write or delete the record of this id in the present batch. */
  readonly changedForGood = new Signal<[clientId: string]>()
  /** The list has no room for this id, or drops it before it has returned. */
  readonly givenUp = new Signal<[clientId: string]>()
  private readonly node: DevicesNode
  /** The packed records, by client id. */
  private readonly entries = new Map<string, string>()
  private readonly ownerCounts = new Shares()
  /** By tenant. The operator's own devices do not count. */
  private readonly timelineBytes = new Shares()
  /** By owner: the ids that were not established when they came, oldest first. */
  private readonly newcomers = new Map<string, Array<string>>()
  /** The connections of removed devices, whose ends must not bring them back. */
  private readonly forgotten = new WeakSet<DeviceConnection>()
  private readonly defaultLimit: number

  constructor(node: DevicesNode, labels: NamedRecords<DeviceLabel>) {
    this.node = node
    this.labels = labels
    this.defaultLimit = Math.floor(ownMemory(node.live.current.node) * memoryShare / bytesPerDevice)
  }

  /** The devices that have an entry. Those in their first connection have none. */
  get size(): number {
    return this.entries.size
  }

  get limit(): number {
    return this.node.live.current.devices.maxDevices || this.defaultLimit
  }

  find(clientId: string): Device | undefined {
    const packed = this.entries.get(clientId)
    const connection = this.connectionOf(clientId)
    const isUnknown = connection === undefined && (packed === undefined || this.isOrphan(clientId, packed))
    return isUnknown ? undefined : new Device(clientId, packed, connection)
  }

  /** For work in slices. Undefined stands for a step that found no device. One that leaves meanwhile may come twice. */
  *all(isNewestFirst = false): Iterable<Device | undefined> {
    for (const device of this.online()) {
      yield device === undefined || this.entries.has(device.clientId) ? undefined : device
    }
    let left = this.entries.size
    for (const [clientId, packed] of isNewestFirst ? this.reversed() : this.entries) {
      if (left-- <= 0) return
      const connection = this.connectionOf(clientId)
      const isOrphan = connection === undefined && this.isOrphan(clientId, packed)
      yield isOrphan ? undefined : new Device(clientId, packed, connection)
    }
  }

  /** Like `all`, for the connected devices. */
  *online(): Iterable<Device | undefined> {
    const { sessions } = this.node
    let left = sessions.clientCount
    for (const { client, clientId: sessionId } of sessions.ofClients()) {
      if (left-- <= 0) return
      const clientId = clientKeyOf(sessionId)
      yield this.isListed(clientId, client) ? new Device(clientId, this.entries.get(clientId), client) : undefined
      const login = client === null ? undefined : this.logins.deviceOf(client)
      if (login !== undefined && this.connectionOf(login) === client) yield this.find(login)
    }
  }

  /** Adds the devices behind gateways, if this node lists them. */
  *withSensors(clients: Iterable<Device | undefined>): Iterable<Device | undefined> {
    yield* clients
    const sensors = this.watcher.value?.sensors
    if (sensors?.isListing) yield* sensors.all()
  }

  findSensor(id: string): Device | undefined {
    return this.watcher.value?.sensors?.find(id)
  }

  /** Finds the device of a client, also if it is listed under its login. By default that is the login of its session. */
  findClient(clientId: string, userName?: string): Device | undefined {
    const own = this.find(clientId)
    if (own !== undefined) return own
    const session = this.node.sessions.ofClient(clientId)
    const login = (session?.client && this.logins.deviceOf(session.client)) ??
      this.labelOfUser(userName ?? session?.userName ?? "")
    return login === undefined || tenantOfSession(login) !== tenantOfSession(clientId) ? undefined : this.find(login)
  }

  /** The one device for which the traffic of a connection counts. Undefined if its client id is not listed. */
  idOf(connection: DeviceConnection): string | undefined {
    const [clientId, login] = [keyOf(connection), this.logins.deviceOf(connection)]
    return isDeviceId(clientId) && this.hasOwnRow(connection) ? clientId : login
  }

  isForgotten(connection: DeviceConnection): boolean {
    return this.forgotten.has(connection)
  }

  /** A device is unlisted during a long first connection, and after its entry has moved to another node. */
  standingOf(clientId: string): "kept" | "newcomer" | "unlisted" {
    const [device, packed] = [this.find(clientId), this.entries.get(clientId)]
    if (device === undefined) return "unlisted"
    if (this.isWanted(device) || (packed !== undefined && (mayBeStored(packed) || device.isOnline))) return "kept"
    return device.isOnline && device.connectedAt + stayMillis <= this.now ? "unlisted" : "newcomer"
  }

  /** True if this client has last logged in from the network of that address. */
  hasComeFrom(clientId: string, address: string, userName?: string): boolean {
    const known = this.findClient(clientId, userName)?.record(this.now).address ?? ""
    return known !== "" && networkKey(known) === networkKey(address)
  }

  factsOf(device: Device): DeviceFacts {
    const { clock, now } = this.node.scheduler
    const facts = device.facts(now, clock.toSystemTime(now))
    const watcher = this.watcher.value
    return Object.assign(facts, {
      silentSince: device.isOnline && watcher?.isSilent(device) ? device.messageAt || device.firstSeenAt : undefined,
      isOverdue: facts.flapping !== undefined && !device.isOnline && watcher?.isOverdue(device),
      maintenanceSince: this.maintenance.value?.(device.clientId)
    })
  }

  statusOf(device: Device): Status {
    return decideStatus(this.factsOf(device))
  }

  /** Its timeline up to now. Only a named or watched device has one. */
  timelineOf(device: Device): string | undefined {
    return this.isWanted(device) ? advanced(device.timeline, device.events, this.statusOf(device), this.now) : undefined
  }

  /** Adds the present state to the timeline, if it has changed. */
  recordState(device: Device): void {
    if (!this.isWanted(device)) return
    const { state } = this.statusOf(device)
    // A first connection needs no entry, because the timeline follows from its time.
    if (state === (lastStateOf(device.timeline) ?? (device.isOnline ? "online" : "never_connected"))) return
    this.put(device.clientId, { ...device.record(this.now), timeline: this.timelineOf(device) ?? "" })
  }

  /** The field `state` of the API, which knows only the connection and the watches. */
  stateOf(device: Device): DeviceState {
    if (device.isOnline) return this.watcher.value?.isSilent(device) === true ? "silent" : "online"
    return device.isRefused ? "refused" : "offline"
  }

  /** True if an operator has named the device or watches it. */
  isWanted(device: Device): boolean {
    return this.labels.find(device.clientId) !== undefined || this.watcher.value?.isWatched(device) === true
  }

  /** True if the id came once and has left, so that it may be random. */
  isOneTime(device: Device): boolean {
    const packed = this.entries.get(device.clientId)
    return packed !== undefined && !isEstablished(packed) && !device.isOnline && !device.isRefused &&
      !this.isWanted(device)
  }

  /**
   * Stores the label, and lists the device even if it has never connected. Returns the batch of the journal. The caller
   * checks `isDeviceId` and `labels.hasRoomFor`.
   */
  name(label: DeviceLabel): number {
    const clientId = label.name
    this.labels.put(label)
    const packed = this.entries.get(clientId)
    if (packed !== undefined) this.restore(clientId, unpack(packed))
    else if (this.connectionOf(clientId) === undefined && this.findSensor(clientId) === undefined) {
      this.restore(clientId, neverSeen)
      this.peers.value?.announce(clientId)
    }
    this.changedForGood.emit(clientId)
    return this.node.journal.barrier()
  }

  /** Removes the device from this node, also if it is still connected. Its label stays. Returns false if it is unknown. */
  forget(clientId: string): boolean {
    this.watcher.value?.forget(clientId)
    const connection = this.connectionOf(clientId)
    if (connection === undefined && !this.entries.has(clientId)) return false
    if (connection !== undefined) this.forgotten.add(connection)
    for (const one of this.logins.connectionsOf(clientId)) this.logins.delete(one)
    this.drop(clientId)
    this.changedForGood.emit(clientId)
    return true
  }

  /** Decides again for each connection which device it is, after a change of labels or watches. */
  *recognizeAll(): Work<void> {
    const { sessions } = this.node
    let left = sessions.clientCount
    for (const { client } of sessions.ofClients()) {
      if (left-- <= 0) return
      if (this.isLive(client)) this.recognize(client)
      yield 2
    }
  }

  /** Drops the entry of a client id that is now listed under its login. */
  dismiss(clientId: string): void {
    if (this.connectionOf(clientId) === undefined && !this.labels.hasKey(clientId)) this.drop(clientId)
  }

  connected(connection: DeviceConnection): void {
    if (this.labels.size > 0) this.recognize(connection)
    const peers = this.peers.value
    if (peers === undefined) return
    const clientId = keyOf(connection)
    if (!this.entries.has(clientId) && isDeviceId(clientId)) peers.announce(clientId)
  }

  disconnected(connection: DeviceConnection, because: string, reason = "the client sent DISCONNECT"): void {
    const { logins } = this
    const login = logins.deviceOf(connection)
    const hasOwnRow = this.hasOwnRow(connection)
    logins.delete(connection)
    if (hasOwnRow) this.noteEnd(keyOf(connection), connection, because, reason)
    if (login === undefined) return
    this.noteEnd(login, connection, because, reason)
    // It may have returned to another node with another id, which is no takeover.
    this.peers.value?.announce(login)
  }

  private hasOwnRow(connection: DeviceConnection): boolean {
    const { logins } = this
    return logins.deviceOf(connection) === undefined ||
      !(logins.isSoleClient(connection) || logins.isLeftBehind(connection))
  }

  private noteEnd(clientId: string, connection: DeviceConnection, because: string, reason: string): void {
    if (!isDeviceId(clientId) || this.forgotten.has(connection)) return
    const device = new Device(clientId, this.entries.get(clientId), connection)
    this.putOffline(device, device.record(this.now, reason, causeOfEnd(because)))
    // The new connection may be on another node.
    if (because === "conflict") this.peers.value?.announce(clientId)
  }

  onRefused(claimedId: string, info: EventInfo): void {
    const { cause, peer = "", reason = "", userName = "" } = info
    const ofUser = this.labels.hasKey(claimedId) ? undefined : this.labelOfUser(userName)
    const text = cause === undefined || cause === "paused" ? reason : `${reason} (${cause.replaceAll("_", " ")})`
    for (const clientId of [claimedId, ofUser ?? ""].filter(isDeviceId)) {
      const login = { clientId, userName, address: withoutPort(peer), reason: text, cause: causeOfRefusal(info) }
      if (!this.noteRefusal(login)) this.peers.value?.passOn(login)
    }
  }

  /** Anybody can claim a client id, so the user name or the network has to match too. Returns false for an unknown id. */
  noteRefusal({ address, cause, clientId, reason, userName }: RefusedLogin): boolean {
    const device = this.find(clientId)
    if (device === undefined || device.isOnline) return device !== undefined
    const record = device.record(this.now)
    const isSame = record.connected_at === 0 || (userName !== "" && userName === record.user_name) ||
      this.hasComeFrom(clientId, address)
    if (isSame) {
      const refused_at = Math.max(this.now, record.connected_at + 1)
      const refused_since = device.isRefused ? record.refused_since || record.refused_at : refused_at
      // A device that retries runs into limits, which must not hide why it retries.
      const refusal_cause = device.isRefused && cause === "limit_reached" ? record.refusal_cause || cause : cause
      this.putOffline(device, { ...record, refused_at, refused_since, refusal: reason, refusal_cause })
    }
    return true
  }

  /** Joins the entry of another node with that of this one. No limit applies to a hand-over. */
  takeIn(clientId: string, other: DeviceRecord, isHandOver = false): void {
    const packed = this.entries.get(clientId)
    const own = packed === undefined ? undefined : unpack(packed)
    const record = own === undefined
      ? other
      : own.connected_at >= other.connected_at
      ? joinRecords(own, other)
      : joinRecords(other, own)
    if (isHandOver) {
      this.restore(clientId, record)
      return this.changedForGood.emit(clientId)
    }
    this.put(clientId, record)
    // The id has returned, so it is established.
    if (this.connectionOf(clientId) !== undefined) this.unsaved?.add(clientId)
  }

  /** Takes a record that the store has, or is about to get. No limit applies. */
  restore(clientId: string, record: DeviceRecord): void {
    this.set(clientId, pack(record, true))
  }

  /** Removes the entry. A connected device stays in the list. */
  drop(clientId: string): void {
    const packed = this.entries.get(clientId)
    if (packed === undefined) return
    this.entries.delete(clientId)
    this.count(clientId, packed, -1)
    if (mayBeStored(packed)) this.unsaved?.add(clientId)
  }

  /** Returns the latest ids of each owner that only the memory has, about `limit` in all. */
  latestNewcomers(limit: number): ReadonlyArray<string> {
    const share = Math.ceil(limit / Math.max(1, this.newcomers.size))
    return [...this.newcomers.values()].flatMap((ids) => ids.slice(-share)).filter((clientId) => {
      const packed = this.entries.get(clientId)
      return packed !== undefined && !mayBeStored(packed)
    })
  }

  /** Drops the devices that have been away for too long. */
  *expire(): Work<void> {
    const { forgetAfterMillis } = this.node.live.current.devices
    let left = this.entries.size
    for (const [clientId, packed] of this.entries) {
      if (left-- <= 0) break
      const device = new Device(clientId, packed, undefined)
      const keptMillis = isEstablished(packed) ? forgetAfterMillis : Math.min(forgetAfterMillis, newcomerMillis)
      const isOver = this.node.scheduler.clock.downtimes.endOf(device.lastSeenAt, keptMillis) < this.now &&
        this.mayGo(device)
      if (isOver && !isEstablished(packed)) this.givenUp.emit(clientId)
      if (isOver || this.isOrphan(clientId, packed)) this.drop(clientId)
      yield 1
    }
    for (const owner of [...this.newcomers.keys()]) yield this.compact(owner)
  }

  private get now(): number {
    return this.node.scheduler.now
  }

  private *reversed(): Iterable<readonly [string, string]> {
    for (const clientId of [...this.entries.keys()].reverse()) {
      const packed = this.entries.get(clientId)
      if (packed !== undefined) yield [clientId, packed]
    }
  }

  private connectionOf(clientId: string): DeviceConnection | undefined {
    const client = this.node.sessions.ofClient(clientId)?.client ?? null
    if (this.isListed(clientId, client)) return client
    return this.logins.connectionsOf(clientId).findLast((one) => this.isLive(one))
  }

  private isListed(clientId: string, client: DeviceConnection | null): client is DeviceConnection {
    return this.isLive(client) && isDeviceId(clientId) && !this.logins.isSoleClient(client)
  }

  private isLive(client: DeviceConnection | null): client is DeviceConnection {
    return client !== null && client.accepting && client.hasEnded !== true && !this.forgotten.has(client)
  }

  private recognize(connection: DeviceConnection): void {
    const { labels, logins, peers } = this
    const clientId = keyOf(connection)
    // A device that comes under its own id shows that the other clients only share its login.
    for (const other of logins.connectionsOf(clientId)) {
      if (other.subject.userName === connection.subject.userName) logins.delete(other)
    }
    const named = labels.hasKey(clientId) ? undefined : loginKeysOf(connection).find((key) => labels.hasKey(key))
    const login = named === undefined || this.isOtherDevice(connection, named) ? undefined : named
    if (login === logins.deviceOf(connection)) return
    logins.delete(connection)
    if (login === undefined) return
    logins.add(connection, login)
    peers.value?.announce(login)
    if (!logins.isSoleClient(connection) || !isDeviceId(clientId)) return
    this.drop(clientId)
    peers.value?.dismiss(clientId)
  }

  /** True if the client only shares the login of that device, or if a watch would lose it there. */
  private isOtherDevice(connection: DeviceConnection, login: string): boolean {
    const { clientId, tenant, userName } = connection.subject
    const key = keyOf(connection)
    const namesake = this.node.sessions.ofClient(login)?.client ?? null
    if (this.isLive(namesake) && namesake.subject.userName === userName) return true
    const [own, other] = [this.entries.get(key), this.entries.get(login)]
    const isNew = this.logins.deviceOf(connection) === undefined
    // Both have been in use under their own ids.
    const isKnown = own !== undefined || (connection.connectedAt > 0 && connection.connectedAt < this.now)
    if (isNew && isKnown && other !== undefined && isEstablished(other) && clientIdOf(other) === "") return true
    if (!isDeviceId(key)) return false
    const name = tenant === undefined ? clientId : qualifiedUserName(tenantNameOf(tenant), clientId)
    // The watcher may not have a new watch yet, so the settings decide.
    const { watches } = this.node.live.current
    const ofClient = watches.filter((watch) => selectorOf(watch)(key))
    return ofClient.some((watch) =>
      watch.devices.includes(name) || !selectorOf(watch)(login, this.labels.find(login)?.tags)
    )
  }

  /** The key of the label that belongs to a user name, which may be a mere claim. */
  private labelOfUser(userName: string): string | undefined {
    if (userName === "" || this.labels.size === 0) return undefined
    const { builtIn, tenants } = this.node
    const user = builtIn.users.find(userName)
    const tenant = user === undefined ? tenants.keyOf(tenants.claimedBy(userName) ?? "") : user.tenant
    const keys = [user?.clientId ?? "", shortUserName(userName, tenant)].map((name) => keyIn(name, tenant))
    return keys.find((key) => this.labels.hasKey(key))
  }

  private mayGo(device: Device): boolean {
    return this.connectionOf(device.clientId) === undefined && !this.isWanted(device)
  }

  /** Notes a disconnect or a refusal. The timeline gets the states before and after it. */
  private putOffline(before: Device, record: DeviceRecord): void {
    const { clientId } = before
    // Its state stays the same if it is refused again, or if its login has another connection.
    const isSame = before.isRefused || this.logins.connectionsOf(clientId).some((one) => this.isLive(one))
    const timeline = isSame ? undefined : this.timelineOf(before)
    if (timeline === undefined) return this.put(clientId, record)
    const after = new Device(clientId, pack({ ...record, timeline }, false), undefined)
    this.put(clientId, { ...record, timeline: this.timelineOf(after) ?? "" })
  }

  /** Adds an entry within the limits, or replaces one. A device keeps its first owner, so no other one can displace it. */
  private put(clientId: string, given: DeviceRecord): void {
    const former = this.entries.get(clientId)
    const owner_slot = former === undefined || hasNeverConnected(former) ? given.owner_slot : slotOf(former)
    const record = { ...given, owner_slot, timeline: this.withinShare(clientId, given.timeline) }
    const packed = pack(record, former !== undefined && mayBeStored(former))
    const isWanted = this.isWanted(new Device(clientId, packed, undefined))
    // Even without room: the store may have got it while it was connected.
    if (isWanted || mayBeStored(packed)) this.unsaved?.add(clientId)
    if (former === undefined && this.labels.find(clientId) === undefined && !this.makeRoom(ownerOf(clientId, packed))) {
      return this.reportFull(clientId, record)
    }
    this.set(clientId, isWanted && !mayBeStored(packed) ? pack(record, true) : packed)
  }

  /** The timelines of all tenants get as many bytes as the list. Each tenant leaves as much room free as it takes. */
  private withinShare(clientId: string, timeline: string): string {
    const { timelineBytes } = this
    const tenant = tenantOfSession(clientId)
    if (tenant === undefined || timelineBytes.amount + timelineBytes.amountOf(tenant) < this.limit * bytesPerDevice) {
      return timeline
    }
    const short = condensed(timeline)
    if (short !== timeline) this.node.counters.device_timelines_condensed_total++
    return short
  }

  private count(clientId: string, packed: string, sign: 1 | -1): void {
    const owner = ownerOf(clientId, packed)
    this.ownerCounts.child(owner).add(sign)
    if (isTenant(owner)) this.timelineBytes.child(owner).add(sign * timelineIn(packed).length)
  }

  /** The entry of a device that never connected ends with its label, which another node may have removed. */
  private isOrphan(clientId: string, packed: string): boolean {
    return hasNeverConnected(packed) && this.labels.find(clientId) === undefined
  }

  private set(clientId: string, packed: string): void {
    const former = this.entries.get(clientId)
    const owner = ownerOf(clientId, packed)
    this.entries.set(clientId, packed)
    this.count(clientId, packed, 1)
    if (former !== undefined) return this.count(clientId, former, -1)
    if (isEstablished(packed)) return
    const count = this.ownerCounts.amountOf(owner)
    if (getOrInsert(this.newcomers, owner, () => []).push(clientId) > 2 * count + 16) this.compact(owner)
  }

  /** Removes the ids that are no newcomers any more. Returns how many it has looked at. */
  private compact(owner: string): number {
    const ids = this.newcomers.get(owner) ?? []
    const left = [...new Set(ids)].filter((clientId) => {
      const packed = this.entries.get(clientId)
      return packed !== undefined && !isEstablished(packed)
    })
    if (left.length === 0) this.newcomers.delete(owner)
    else this.newcomers.set(owner, left)
    return ids.length
  }

  /**
   * An owner at its limit loses its own newcomers. In a full list, the owner with the most newcomers does, but no tenant
   * gives way to a larger owner. Established devices never give way, so a tenant leaves as much room free as it takes.
   */
  private makeRoom(owner: string): boolean {
    const { limit } = this
    const own = this.ownerCounts.amountOf(owner)
    if (own >= limit / 2) return this.displace(owner)
    if (this.entries.size + (isTenant(owner) ? own : 0) < limit) return true
    return [...this.newcomers].filter(([other]) => !isTenant(other) || this.ownerCounts.amountOf(other) >= own)
      .sort(([, one], [, other]) => other.length - one.length)
      .some(([other]) => this.displace(other))
  }

  /** Drops the oldest newcomers of an owner, several at once so that a flood costs little. False if it has none. */
  private displace(owner: string): boolean {
    const ids = this.newcomers.get(owner) ?? []
    const before = this.entries.size
    while (ids.length > 0 && this.entries.size === before) {
      for (const clientId of ids.splice(0, Math.min(500, 1 + (ids.length >> 6)))) {
        const packed = this.entries.get(clientId)
        if (packed === undefined || isEstablished(packed)) continue
        if (!this.mayGo(new Device(clientId, packed, undefined))) continue
        this.drop(clientId)
        this.givenUp.emit(clientId)
      }
    }
    if (ids.length === 0) this.newcomers.delete(owner)
    this.node.counters.devices_displaced_total += before - this.entries.size
    return this.entries.size < before
  }

  private reportFull(clientId: string, { address, user_name }: DeviceRecord): void {
    const { counters, log } = this.node
    counters.devices_not_listed_total++
    this.givenUp.emit(clientId)
    const fields = { limit: "devices.max_devices", client_id: clientId, user_name: user_name || undefined, address }
    log.warning("device not remembered: the list or the share of its owner is full", fields, deviceListFull)
  }
}
