// Finds the watched devices that are late. A node judges the devices of its own list, and asks the other nodes before it
// calls one late. The first node by name also looks for the named devices that no node lists, such as those of a dead
// node. All times are in ms on the broker's clock, and 0 stands for never.
import type { Work } from "../../../base/otp/inSlices.ts"
import { formatDuration } from "../../../base/std/Quantity.ts"
import { sessionIdOf, shownId } from "../../../config/sessionIds.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { Device } from "../Device.ts"
import { type Devices, isDeviceId } from "../Devices.ts"
import { devicesOn } from "../DevicesService.ts"
import type { WatchSettings } from "../settings/watches.ts"
import { type Lateness, type Moment, timeText } from "./Lateness.ts"
import type { DeviceAges } from "./peerRequests.ts"
import { deviceSelector, isPattern } from "./selection.ts"
import { maxStored } from "./StoredWatches.ts"

type Needs = Parts<"extensions" | "services">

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
  /** Since when a device is awaited if no node has seen it. Late ones are here too, as a crash can lose their entry. */
  expected: ReadonlyMap<string, number> = new Map()
  /** The first watched devices of the last scan. */
  sample: ReadonlyArray<string> = []
  private readonly node: Needs
  private readonly list: Devices
  private watches: ReadonlyArray<{ settings: WatchSettings; selects: ReturnType<typeof deviceSelector> }> = []

  constructor(node: Needs) {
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
    return this.watches.filter(({ selects }) => selects(clientId, tags)).map(({ settings }) => settings)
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
    for (const [clientId, device] of this.candidates()) {
      yield 2
      const covering = clientId === "" ? [] : this.covering(clientId)
      if (covering.length === 0 || (device === undefined && !isFirstNode && !found.wasLate(clientId))) continue
      if (sample.length < sampleSize) sample.push(clientId)
      const suspect = suspectOf(clientId, device, now)
      const { messageAt, seenAt } = suspect
      if (covering.some((one) => seenAt <= now - one.offlineMillis || messageAt <= now - one.silentMillis || !seenAt)) {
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

  *judge(suspects: Iterable<Suspect>, found: Lateness, moment: Moment): Work<void> {
    const expected = new Map<string, number>()
    for (const suspect of suspects) {
      yield 4
      const { clientId, listed } = suspect
      // The alert of a device that has moved is left to its new node, unless it has begun here.
      if (listed === "elsewhere" && !found.wasLate(clientId)) continue
      if (suspect.seenAt === 0) expected.set(clientId, this.expected.get(clientId) ?? moment.now)
      const seenAt = suspect.seenAt || (expected.get(clientId) ?? 0)
      const messageAt = suspect.messageAt || seenAt
      for (const watch of this.covering(clientId)) {
        const isOffline = found.isLate(clientId, moment, watch.offlineMillis, seenAt)
        const isSilent = found.isLate(clientId, moment, watch.silentMillis, messageAt)
        if (listed !== "elsewhere") found.count(watch, isOffline || isSilent)
        if (!isOffline && !isSilent) continue
        const since = isOffline ? seenAt : messageAt
        if (expected.size < maxStored) expected.set(clientId, since)
        found.add(clientId, moment.now, () => this.describe(suspect, watch, isOffline, since))
      }
    }
    this.expected = expected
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
    const { tenants } = this.node.services
    const tenant = tenants.claimedBy(name)
    if (tenant === undefined) return [name].filter(isDeviceId)
    const ofTenant = sessionIdOf(name.slice(tenant.length + 1), tenants.keyOf(tenant))
    return (this.list.find(name) === undefined ? [ofTenant] : [ofTenant, name]).filter(isDeviceId)
  }

  private describe({ clientId, seenAt }: Suspect, watch: WatchSettings, isOffline: boolean, since: number) {
    const id = shownId(clientId)
    const displayName = this.list.labels.find(clientId)?.display_name || id
    const state = seenAt === 0 ? "has not connected" : isOffline ? "is offline" : "has sent no message"
    const limit = formatDuration(isOffline ? watch.offlineMillis : watch.silentMillis)
    const message = `The device ${displayName === id ? id : `${displayName} (${id})`} ${state} since ${
      timeText(this.node, since)
    }. The watch ${watch.name} allows ${limit}.`
    return { clientId, since, message }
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
