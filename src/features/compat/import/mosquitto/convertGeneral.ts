// Converts the options of Mosquitto that concern the whole broker. Plain code without I/O. If an option is absent, its
// default in Mosquitto becomes a setting or is named.
import type { Conversion } from "../Conversion.ts"
import { type Options, type Range, wordOf } from "./Options.ts"
import type { Sections } from "./sectionsOf.ts"

/** The defaults of Mosquitto, where those of emqttd differ. Lines of the file replace them. */
const defaults: ReadonlyArray<readonly [path: string, value: unknown]> = [
  ["connection.max_client_id_length", 65_535],
  ["connection.max_topic_levels", 201],
  ["connection.refuse_control_characters", true],
  ["session.max_inflight", 20],
  ["session.persistent_expiry", "never"],
  ["queue.store_qos0", false],
  ["queue.when_full", "drop_newest"],
  ["sys.interval", "10s"],
  ["sys.mosquitto", true]
]

/** Mosquitto writes 0 or less for "no limit". emqttd always has a limit, so this becomes the highest one. */
const limits: ReadonlyArray<readonly [option: string, path: string]> = [
  ["max_inflight_messages", "session.max_inflight"],
  ["max_queued_messages", "queue.capacity"],
  ["max_queued_bytes", "queue.max_bytes"],
  ["global_max_connections", "overload.max_connections"],
  ["global_max_clients", "session.max_sessions"]
]

export const convertGeneral = (to: Conversion, { general: { options }, plugins }: Sections): void => {
  for (const [path, value] of defaults) to.set(path, value)
  for (const [option, path] of limits) {
    const limit = options.whole(option)
    if (limit !== undefined) to.setNearest(path, limit.value > 0 ? limit.value : Infinity, limit.line)
  }
  const storesQos0 = options.flag("queue_qos0_messages", false)
  if (storesQos0 !== undefined) to.set("queue.store_qos0", storesQos0, options.peek("queue_qos0_messages"))
  if (options.flag("retain_available", true) === false) {
    to.set("connection.retain_available", false, options.peek("retain_available"))
  }
  const interval = options.whole("sys_interval")
  if (interval !== undefined) to.setNearest("sys.interval", `${interval.value}s`, interval.line)
  const keepAlive = options.whole("max_keepalive")
  if (keepAlive !== undefined) to.setNearest("connection.max_keep_alive", keepAlive.value, keepAlive.line)
  if (keepAlive !== undefined && keepAlive.value > 0 && keepAlive.value < 65_535) {
    to.note(keepAlive.line, "a client of MQTT 3 that asks for more may connect, but times out by this limit")
  }
  convertPacketSize(to, options)
  convertExpiry(to, options)
  convertLogTypes(to, options)
  convertPersistence(to, options, plugins.some(({ path }) => isStorePlugin(path)))
}

export const isStorePlugin = (path: string): boolean => path.includes("mosquitto_persist_")

const packetSizes: Range = { least: 128, most: 268_435_460 }

const convertPacketSize = (to: Conversion, options: Options): void => {
  const [packet, payload] = [options.whole("max_packet_size"), options.whole("message_size_limit")]
  const sizes: Array<number> = []
  if (packet !== undefined) sizes.push(packet.value > 0 ? options.within(packet, packetSizes) : packetSizes.most)
  if (payload !== undefined && payload.value > 0) {
    sizes.push(Math.min(packetSizes.most, payload.value + 65_536))
    to.note(
      payload.line,
      "emqttd limits the whole packet, so the import adds 64 KiB. A larger packet ends the connection"
    )
  }
  if (sizes.length > 0) to.set("connection.max_packet_size", Math.min(...sizes), (packet ?? payload)?.line)
  else to.note(to.absent("max_packet_size"), "emqttd accepts 16 MiB; Mosquitto 2.0 has no limit, and 2.1 has 2 MB")
}

const day = 86_400
const secondsOfUnit = new Map([["s", 1], ["h", 3600], ["d", day], ["w", 7 * day], ["m", 30 * day], ["y", 365 * day]])

/** Mosquitto also ends the sessions of MQTT 5 after this time. */
const convertExpiry = (to: Conversion, options: Options): void => {
  const line = options.last("persistent_client_expiration")
  if (line === undefined) return
  const [, count, unit = ""] = /^(\d+)(.)$/.exec(wordOf(line) ?? "") ?? []
  const seconds = Number(count) * (secondsOfUnit.get(unit) ?? Number.NaN)
  if (!(seconds > 0)) return to.note(line, "expected a number and one of s, h, d, w, m, y; sessions do not expire")
  if (seconds > 3650 * day) return to.note(line, "emqttd accepts ten years at most; sessions do not expire")
  const duration = seconds % 3600 === 0 ? `${seconds / 3600}h` : `${seconds}s`
  to.set("session.persistent_expiry", duration, line)
  to.set("session.max_expiry", duration, line)
}

const levels = ["error", "warning", "info", "debug"]
const levelOfType = new Map([
  ["error", "error"],
  ["warning", "warning"],
  ["notice", "info"],
  ["information", "info"],
  ["debug", "debug"],
  ["all", "debug"]
])

/** If there are several log types, the most detailed one sets the log level. */
const convertLogTypes = (to: Conversion, options: Options): void => {
  const ranks = options.all("log_type").map((line) => {
    const level = levelOfType.get(wordOf(line) ?? "")
    if (level === undefined) to.note(line, "emqttd has no such kind of log lines; see log.level and emqttd ctl trace")
    return levels.indexOf(level ?? (wordOf(line) === "none" ? "error" : "info"))
  })
  if (ranks.length > 0) to.set("log.level", levels[Math.max(...ranks)], options.peek("log_type"))
}

const convertPersistence = (to: Conversion, options: Options, hasStorePlugin: boolean): void => {
  const line = options.last("persistence", "retained_persistence")
  if (line === undefined) {
    if (hasStorePlugin) return
    to.note(
      to.absent("persistence"),
      `emqttd keeps sessions and retained messages on disk, unless store.engine = "memory"`
    )
  } else if (options.flag(line.option, true) === true) {
    to.note(line, "emqttd begins with an empty store of its own; see emqttd copy retained")
  } else if (!hasStorePlugin) to.set("store.engine", "memory", line)
}
