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

const optionsOff = (config: unknown): ReadonlyArray<string> => {
  const availability = fieldOf(config, "availability")
  const hasAvailability = Boolean(fieldOf(availability, "enabled") ?? availability) ||
    Object.values(fieldOf(config, "devices") ?? {}).some((device) => Boolean(fieldOf(device, "availability")))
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
export const zigbee2mqttReader = (base: string): Reader => {
  const gateway = `${base}bridge`
  /** The will of a former connection can come after the new "online". Later messages correct that. */
  const alive = { is_online: true, isHeard: true, isPublisher: true }

  const readList = (list: unknown, reports: Reports): void => {
    if (!Array.isArray(list)) return
    const ids = new Set<string>()
    for (const device of list) {
      const name = fieldOf(device, "friendly_name")
      const isLeftOut = fieldOf(device, "type") === "Coordinator" || fieldOf(device, "disabled") === true
      if (typeof name !== "string" || name === "bridge" || isLeftOut) continue
      if (reports.get(base + name) === undefined) reports.put(base + name, { gateway, name })
      if (reports.get(base + name) !== undefined) ids.add(base + name)
    }
    reports.keepOnly(gateway, ids)
  }

  const readSensor = (message: Message, reports: Reports): void => {
    const { topic } = message
    const id = topic.endsWith(suffix) ? topic.slice(0, -suffix.length) : topic
    const known = reports.get(id)
    if (known?.gateway !== gateway) return
    if (id !== topic) {
      const is_online = isOnline(message)
      if (is_online !== undefined) reports.put(id, { is_online, isHeard: is_online && !known.is_online })
      return
    }
    reports.put(gateway, alive)
    const stamp = stampOf(message, "last_seen")
    if (stamp !== undefined && stamp === known.stamp) return
    // A retained "offline" outlasts the option that has sent it.
    const is_online = known.is_online || reports.get(gateway)?.lacks?.includes("availability") === true
    reports.put(id, { stamp, is_online, isHeard: is_online })
  }

  return {
    retained: [`${gateway}/state`, `${gateway}/devices`, `${base}#`],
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
          return config === undefined ? undefined : reports.put(gateway, { lacks: optionsOff(config) })
        }
        default:
          return readSensor(message, reports)
      }
    }
  }
}
