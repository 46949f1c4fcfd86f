// Finds the watched devices that are late. A node judges the devices of its own list, and asks the other nodes before it
// calls one late. The first node by name also looks for the devices that no node lists: named ones, and those
// in the roster of a lost node. All times are in ms on the broker's clock, and 0 stands for never.
import type { Work } from "../../../base/otp/inSlices.ts"
import { formatDuration } from "../../../base/std/Quantity.ts"
import { sessionIdOf, shownId, tenantOfSession } from "../../../config/sessionIds.ts"
import { tenantOfTopic } from "../../../config/tenantNames.ts"
import { absentMembers } from "../../../manage/cluster/checks.ts"
import { nodeName, type Parts } from "../../../manage/server/NodeParts.ts"
import type { Device } from "../Device.ts"
import { type Devices, isDeviceId } from "../Devices.ts"
import { devicesOn } from "../DevicesService.ts"
import type { Sensors } from "../gateways/Sensors.ts"
import type { WatchSettings } from "../settings/watches.ts"
import { causes, stateText } from "../state/causes.ts"
import { decideStatus, type Status } from "../state/decideStatus.ts"
import { deviceMissing } from "./alerts.ts"
import { type Failure, Failures, inherited } from "./Failures.ts"
import { type Lateness, type Moment, timeText } from "./Lateness.ts"
import type { DeviceAges } from "./peerRequests.ts"
import { relist } from "./relist.ts"
import { Roster } from "./Roster.ts"
import { deviceSelector, isPattern } from "./selection.ts"

type Needs = Parts<"builtIn" | "clusteredNode" | "currentSettings" | "extensions" | "scheduler" | "tenants">

/** What all nodes know of a device that may be late. */
export interface Suspect {
  readonly clientId: string
  seenAt: number
  messageAt: number
  /** The node that has its latest connection. */
  listed: "here" | "elsewhere" | "nowhere"
}

/** A reader follows up to 1,000 devices. The further one shows it that there are more. */
const sampleSize = 1_001

export class DeviceWatches {
  /** Since when a device is awaited if no node has seen it. */
  expected = new Map<string, number>()
  readonly roster = new Roster()
  readonly failures = new Failures(deviceMissing, "device")
  /** The first watched devices of the last scan. */
  sample: ReadonlyArray<string> = []
  private readonly node: Needs
  private readonly list: Devices
  private readonly sensors: Sensors
  private watches: ReadonlyArray<{ settings: WatchSettings; selects: ReturnType<typeof deviceSelector> }> = []

  constructor(node: Needs, sensors: Sensors) {
    this.sensors = sensors
    this.node = node
    this.list = devicesOn(node)
  }

  get isUsed(): boolean {
    return this.watches.length > 0
  }

  configure(watches: ReadonlyArray<WatchSettings>): void {
    this.watches = watches.filter(({ topics }) => topics.length === 0)
      .map((settings) => ({ settings, selects: deviceSelector(settings) }))
  }

  covering(clientId: string): ReadonlyArray<WatchSettings> {
    const tags = this.list.labels.find(clientId)?.tags
    return this.watches.filter(({ selects }) => selects(clientId, tags)).map(({ settings }) => settings).concat(
      this.sensors.covering(clientId)
    )
  }

  /** True if the device is expected even if no node has seen it. */
  isNamed(clientId: string): boolean {
    return this.list.labels.find(clientId) !== undefined ||
      this.watches.some(({ settings }) => settings.devices.some((name) => this.namedBy(name).includes(clientId)))
  }

  /** Counts the devices that are in time, and returns the others. */
  *suspects(found: Lateness, now: number, isFirstNode: boolean): Work<Map<string, Suspect>> {
    const suspects = new Map<string, Suspect>()
    const sample: Array<string> = []
    const { roster } = this
    for (const clientId of roster.stranded) {
      yield 2
      const tenant = tenantOfSession(clientId)
      const isGone = tenant !== undefined && !this.node.builtIn.tenants.isCurrent(tenant)
      if (isGone || this.covering(clientId).length === 0) roster.dropOther(clientId)
      else suspects.set(clientId, suspectOf(clientId, this.list.find(clientId), now))
    }
    for (const [clientId, device] of this.candidates()) {
      yield 2
      const covering = clientId === "" || this.sensors.get(clientId) !== undefined ? [] : this.covering(clientId)
      if (covering.length === 0 || (device === undefined && !isFirstNode && !found.wasLate(clientId))) continue
      if (sample.length < sampleSize) sample.push(clientId)
      const suspect = suspectOf(clientId, device, now)
      const { messageAt, seenAt } = suspect
      if (device !== undefined && seenAt > 0 && !roster.own.has(clientId)) this.enrol(device, now)
      const isDue = covering.some((one) => seenAt <= now - one.offlineMillis || messageAt <= now - one.silentMillis)
      if (isDue || seenAt === 0 || roster.others.has(clientId) || device?.facts(now, 0).flapping !== undefined) {
        suspects.set(clientId, suspect)
      } else for (const watch of covering) found.count(watch, false)
    }
    this.sample = sample
    return suspects
  }

  agesOf(clientIds: ReadonlyArray<string>, now: number): ReadonlyArray<DeviceAges> {
    return clientIds.flatMap((clientId): ReadonlyArray<DeviceAges> => {
      const device = this.list.find(clientId)
      if (device === undefined) return []
      const { messageAt, seenAt } = suspectOf(clientId, device, now)
      return [[clientId, seenAt === 0 ? null : now - seenAt, messageAt === 0 ? null : now - messageAt]]
    })
  }

  *judge(suspects: Iterable<Suspect>, found: Lateness, moment: Moment, isFirstNode: boolean): Work<void> {
    const expected = new Map<string, number>()
    // A member without a roster here, such as another worker, may have had any device that nobody lists.
    const isAnyNodeUnknown = absentMembers(this.node).some(({ name }) => !this.roster.sharers.has(name))
    for (const suspect of suspects) {
      yield 4
      const { clientId } = suspect
      const awaitedSince = this.expected.get(clientId) ?? moment.now
      if (!this.isJudgedHere(suspect, found, isFirstNode)) continue
      this.recover(suspect, found, moment, awaitedSince)
      if (suspect.seenAt === 0) expected.set(clientId, awaitedSince)
      const seenAt = suspect.seenAt || awaitedSince
      const messageAt = suspect.messageAt || seenAt
      const isLost = suspect.seenAt === 0 &&
        (this.roster.stranded.has(clientId) || (suspect.listed === "nowhere" && isAnyNodeUnknown))
      const device = this.list.find(clientId)
      const facts = device === undefined ? { isOnline: false, connectedAt: suspect.seenAt } : this.list.factsOf(device)
      for (const watch of this.covering(clientId)) {
        const isOverdue = found.isLate(clientId, moment, watch.offlineMillis, seenAt)
        const isSilent = found.isLate(clientId, moment, watch.silentMillis, messageAt)
        const isLate = isOverdue || isSilent
        const status = decideStatus({
          ...facts,
          isOverdue: isLate,
          silentSince: isSilent ? messageAt : undefined,
          unreachable: isLost ? { cause: "node_down", since: awaitedSince } : undefined,
          // A silence holds the alert back, and must not end it.
          maintenanceSince: undefined
        })
        const isInstalled = status.state !== "never_connected"
        if (suspect.listed !== "elsewhere") found.count(watch, isLate, isInstalled)
        if (isLate) found.add(clientId, moment.now)
        const isFlapping = status.state === "flapping" && watch.offlineMillis < Infinity
        if (((isLate && isInstalled) || isFlapping) && status.state !== "online") {
          found.fail(this.failureOf(clientId, watch, status, isSilent && !isOverdue ? messageAt : undefined))
        }
      }
    }
    this.expected = expected
  }

  /** Withdraws the devices that have moved or are no longer watched, and notes which are late. */
  *updateRoster(found: Lateness): Work<void> {
    const { roster } = this
    for (const [clientId, entry] of roster.own) {
      yield 1
      const failure = found.failures.get(clientId)
      const foundAt = failure && found.foundAt.get(clientId)
      if (this.list.find(clientId) === undefined || this.covering(clientId).length === 0) {
        roster.setOwn(clientId, undefined)
      } else if (foundAt !== entry.failure?.foundAt) {
        const isInSummary = this.failures.placements.get(clientId)?.isInSummary === true
        const late = failure && foundAt
          ? { cause: failure.cause, since: failure.since, foundAt, isInSummary }
          : undefined
        roster.setOwn(clientId, { ...entry, failure: late, lostWith: late && entry.lostWith })
      }
    }
  }

  private enrol(device: Device, now: number): void {
    const { first_seen_at: firstSeenAt, protocol } = device.record(now)
    this.roster.setOwn(device.clientId, { node: nodeName(this.node), firstSeenAt, protocol })
  }

  /** The alert of a device that has moved stays here only until its new node reports it. */
  private isJudgedHere({ clientId, listed, seenAt }: Suspect, found: Lateness, isFirstNode: boolean): boolean {
    const { roster } = this
    const entry = roster.others.get(clientId)
    if (listed === "elsewhere") {
      if (seenAt > 0) roster.stranded.delete(clientId)
      return seenAt > 0 && found.wasLate(clientId) && (entry?.failure === undefined || roster.own.has(clientId))
    }
    if (seenAt > 0 || entry === undefined) return true
    if (roster.isRestored(entry) && this.node.clusteredNode?.links.peers.has(entry.node)) roster.dropOther(clientId)
    return listed === "here" || (roster.stranded.has(clientId) && (isFirstNode || entry.node === nodeName(this.node)))
  }

  /** Takes over a device that the roster knows from another node or from the former run. Its failure goes on. */
  private recover(suspect: Suspect, found: Lateness, moment: Moment, since: number): void {
    const { clientId } = suspect
    const { failures: { placements }, list, roster } = this
    const entry = roster.others.get(clientId)
    if (entry === undefined || suspect.listed === "elsewhere") return
    const { failure } = entry
    const isOwn = entry.node === nodeName(this.node)
    const known = list.find(clientId)
    const isMissing = (known?.connectedAt ?? 0) === 0
    if (isMissing && !roster.stranded.has(clientId)) return
    // The devices of a node that only restarts are not copied.
    const isLate = (one: WatchSettings) =>
      found.isLate(clientId, moment, Math.min(one.offlineMillis, one.silentMillis), since)
    if (isMissing && !isOwn && failure === undefined && !this.covering(clientId).some(isLate)) return
    // After a crash, the stored entry can be older than the failure.
    const isStale = failure !== undefined && known?.isOnline === false && known.connectedAt < failure.foundAt &&
      failure.cause !== "no_message" && known.disconnectedAt > failure.foundAt
    if (isMissing || isStale) {
      relist(list, clientId, entry, { cause: isOwn ? "broker_crashed" : "node_down", since })
      Object.assign(suspect, suspectOf(clientId, list.find(clientId), moment.now))
    }
    // A linked node withdraws its entry itself. It may be the one that keeps the device.
    if (roster.stranded.has(clientId)) {
      roster.setOwn(clientId, {
        ...entry,
        node: nodeName(this.node),
        ...isMissing && !isOwn && { lostWith: entry.node }
      })
      roster.dropOther(clientId)
    }
    if (failure === undefined) return
    found.inherit(clientId, failure.foundAt)
    if (!placements.has(clientId)) placements.set(clientId, { isInSummary: failure.isInSummary, sequence: inherited })
  }

  /** Each device comes once, and "" is a step without one. Only a pattern needs the whole list. */
  private *candidates(): Iterable<readonly [clientId: string, device: Device | undefined]> {
    const { list, watches } = this
    const given = watches.flatMap(({ settings }) => settings.devices)
    const hasPattern = given.some(isPattern)
    const named = function* () {
      if (hasPattern || watches.some(({ settings }) => settings.tags.length > 0)) {
        for (const { name } of list.labels.all()) if (!exact.has(name)) yield name
      }
      yield* exact
    }
    const exact = new Set(given.flatMap((name) => this.namedBy(name)))
    if (hasPattern) { for (const device of list.all()) yield [device?.clientId ?? "", device] }
    for (const clientId of named()) {
      const device = list.find(clientId)
      yield [hasPattern && device !== undefined ? "" : clientId, device]
    }
  }

  /** With a tenant "acme", the name "acme/meter" expects its device. It also covers a listed device of that client id. */
  private namedBy(name: string): ReadonlyArray<string> {
    if (isPattern(name)) return []
    const { tenants } = this.node
    const tenant = tenants.claimedBy(name)
    if (tenant === undefined) return [name].filter(isDeviceId)
    const ofTenant = sessionIdOf(name.slice(tenant.length + 1), tenants.keyOf(tenant))
    return (this.list.find(name) === undefined ? [ofTenant] : [ofTenant, name]).filter(isDeviceId)
  }

  /** `silentSince` is set if the watch misses only its messages. */
  failureOf(clientId: string, watch: WatchSettings, status: Status, silentSince?: number): Failure {
    const { list, node } = this
    const { cause = "unknown", since, state } = status
    const label = list.labels.find(clientId)
    const [id, tenant] = [shownId(clientId), tenantOfSession(clientId)]
    const displayName = label?.display_name || id
    // A tenant labels its own devices.
    const isNamed = tenant === undefined && (label !== undefined || watch.devices.includes(id))
    const message = () => {
      const what = silentSince === undefined ? `is ${stateText(state)}` : "has sent no message"
      const why = cause === "no_message" ? "" : `: ${causes[cause].text}`
      const limit = formatDuration(silentSince === undefined ? watch.offlineMillis : watch.silentMillis)
      return `The device ${displayName === id ? id : `${displayName} (${id})`} ${what} since ` +
        `${timeText(node, silentSince ?? since)}${why}.${
          state === "flapping" ? "" : ` The watch ${watch.name} allows ${limit}.`
        }`
    }
    const traits = () => {
      const { clusteredNode, currentSettings: settings } = node
      const own = settings.node.worker > 0 || clusteredNode === undefined ? "" : nodeName(node)
      return [
        ...label?.tags.map((value) => ({ by: "tag", value })) ?? [],
        { by: "gateway", value: this.sensors.get(clientId)?.gateway ?? "" },
        { by: "address", value: list.find(clientId)?.origin.split("\0")[1] ?? "" },
        { by: "node", value: this.roster.own.get(clientId)?.lostWith ?? (cause === "node_down" ? "" : own) }
      ].filter(({ value }) => value !== "")
    }
    return {
      key: clientId,
      clientId,
      tenant: this.sensors.get(clientId) === undefined ? tenant : node.builtIn.tenants.keyOf(tenantOfTopic(id) ?? ""),
      watch,
      state,
      cause,
      since,
      name: isNamed ? displayName : null,
      message,
      traits
    }
  }
}

/** The time without a message counts from the first connection. */
const suspectOf = (clientId: string, device: Device | undefined, now: number): Suspect => ({
  clientId,
  seenAt: device?.isOnline === true ? now : device?.lastSeenAt ?? 0,
  messageAt: device === undefined ? 0 : device.messageAt || device.firstSeenAt,
  listed: device === undefined ? "nowhere" : "here"
})

/** Adds what another node knows. */
export const addAges = (suspect: Suspect, [, seen, message]: DeviceAges, now: number): void => {
  const seenAt = seen === null ? 0 : now - seen
  if (suspect.listed === "nowhere" || seenAt > suspect.seenAt) suspect.listed = "elsewhere"
  suspect.seenAt = Math.max(suspect.seenAt, seenAt)
  suspect.messageAt = Math.max(suspect.messageAt, message === null ? 0 : now - message)
}
