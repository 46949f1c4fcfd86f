// Reads the topics of one Zigbee2MQTT. Only its list of devices adds sensors, because a name can contain slashes, and
// the topics of groups and commands look like those of sensors.
//
//   BASE/bridge/state        online or offline; also its will
//   BASE/bridge/devices      the paired devices
//   BASE/bridge/info         its settings
//   BASE/NAME                the state, which it repeats at its own start and at that of Home Assistant
//   BASE/NAME/availability   online or offline
import { readRoundedJson } from "../../../base/platform/json/readJson.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { WatchSettings } from "../settings/watches.ts"
import { fieldOf, stampOf, textOf } from "./payloads.ts"
import type { Reader, Reports } from "./Reader.ts"

const largestList = 16 * 1024 * 1024
const suffix = "/availability"

/** Version 1 sends the bare word. */
const isOnline = (message: Message): boolean | undefined => {
  const text = textOf(message)
  const state = text.startsWith("{") ? fieldOf(readRoundedJson(text), "state") : text
  return state === "online" ? true : state === "offline" ? false : undefined
}

/** The option of the device comes first, then that for all devices, and then the general one. */
const isMonitored = (config: unknown, device?: unknown): boolean => {
  const general = fieldOf(config, "availability")
  const own = fieldOf(device, "availability") ?? fieldOf(fieldOf(config, "device_options"), "availability")
  return Boolean(own ?? fieldOf(general, "enabled") ?? general)
}

const devicesIn = (config: unknown): ReadonlyArray<unknown> => Object.values(fieldOf(config, "devices") ?? {})

const optionsOff = (config: unknown): ReadonlyArray<string> => {
  const hasAvailability = isMonitored(config) || devicesIn(config).some((device) => isMonitored(config, device))
  const advanced = fieldOf(config, "advanced")
  return [
    ...hasAvailability ? [] : ["availability"],
    ...(fieldOf(advanced, "last_seen") ?? "disable") === "disable" ? ["last_seen"] : [],
    ...fieldOf(advanced, "output") === "attribute" ? ["json"] : []
  ]
}

/** The settings of Zigbee2MQTT without which this watch misses dead sensors. */
export const neededOptions = ({ silentMillis }: WatchSettings, lacks: ReadonlyArray<string>): ReadonlyArray<string> =>
  Object.entries(
    silentMillis === Infinity
      ? { availability: "availability.enabled to true" }
      : { last_seen: "advanced.last_seen to ISO_8601", json: "advanced.output to attribute_and_json" }
  ).flatMap(([option, text]) => lacks.includes(option) ? [text] : [])

/** `base` ends with a slash. */
export const zigbee2mqttReader = (base: string, watch: WatchSettings): Reader => {
  const gateway = `${base}bridge`
  /** Other clients wait while a list is read. This many entries are enough to fill the watch. */
  const mostDevices = 1_000 + watch.maxTopics
  /** The names of the sensors whose availability is off, as of the last settings. */
  let unmonitored: ReadonlySet<unknown> = new Set()
  /** The will of a former connection can come after the new "online". Later messages correct that. */
  const alive = { is_online: true, isHeard: true, isPublisher: true }

  const readList = (list: unknown, reports: Reports): void => {
    if (!Array.isArray(list)) return
    const ids = new Set<string>()
    for (const device of list.slice(0, mostDevices)) {
      const name = fieldOf(device, "friendly_name")
      const isLeftOut = fieldOf(device, "type") === "Coordinator" || fieldOf(device, "disabled") === true
      if (typeof name !== "string" || name === "bridge" || isLeftOut) continue
      if (reports.get(base + name) === undefined) {
        reports.put(base + name, { gateway, name, is_unmonitored: unmonitored.has(name) || undefined })
      }
      if (reports.get(base + name) !== undefined) ids.add(base + name)
    }
    if (list.length <= mostDevices) reports.keepOnly(gateway, ids)
  }

  const readSettings = (config: unknown, reports: Reports): void => {
    reports.put(gateway, { lacks: optionsOff(config) })
    const devices = devicesIn(config).slice(0, mostDevices)
    const nameOf = (device: unknown) => fieldOf(device, "friendly_name")
    unmonitored = new Set(devices.filter((device) => !isMonitored(config, device)).map(nameOf))
    for (const name of devices.map(nameOf).filter((one) => typeof one === "string")) {
      const [known, is_unmonitored] = [reports.get(base + name), unmonitored.has(name) || undefined]
      if (known?.gateway === gateway && known.is_unmonitored !== is_unmonitored) {
        reports.put(base + name, { is_unmonitored })
      }
    }
  }

  const readSensor = (message: Message, reports: Reports): void => {
    const { topic } = message
    const id = topic.endsWith(suffix) ? topic.slice(0, -suffix.length) : topic
    const known = reports.get(id)
    if (known?.gateway !== gateway) return
    if (id !== topic) {
      const is_online = isOnline(message)
      if (is_online === undefined) return reports.onUnreadable(watch.name, message, "it is neither online nor offline")
      // The next state may be a cached one that this broker has missed.
      return reports.put(id, is_online ? { is_online, isHeard: !known.is_online } : { is_online, stamp: undefined })
    }
    reports.put(gateway, alive)
    const stamp = stampOf(message, "last_seen")
    if (stamp !== undefined && stamp === known.stamp) return
    // The gateway says "online" only at a change, which the broker may have missed. A retained "offline" also outlasts
    // the option that has sent it.
    const is_online = known.is_online || (stamp !== undefined && known.stamp !== undefined) ||
      known.is_unmonitored === true || reports.get(gateway)?.lacks?.includes("availability") === true
    reports.put(id, { stamp, is_online, isHeard: is_online })
  }

  return {
    retained: [`${gateway}/state`, `${gateway}/info`, `${gateway}/devices`, `${base}#`],
    read(message, reports) {
      if (!message.topic.startsWith(base) || message.payloadLength === 0) return
      switch (message.topic.slice(base.length)) {
        case "bridge/state": {
          const is_online = isOnline(message)
          return is_online === undefined ? undefined : reports.put(gateway, is_online ? alive : { is_online })
        }
        case "bridge/health":
          return reports.put(gateway, alive)
        case "bridge/devices":
          return readList(readRoundedJson(textOf(message, largestList)), reports)
        case "bridge/info": {
          const config = fieldOf(readRoundedJson(textOf(message, largestList)), "config")
          return config === undefined ? undefined : readSettings(config, reports)
        }
        default:
          return readSensor(message, reports)
      }
    }
  }
}
