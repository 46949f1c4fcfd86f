// Checks that the settings of a watch fit each other. Pure.
import { isPlainFilter } from "../../../config/sections/streams.ts"
import type { CrossError } from "../../../config/SettingsDeclaration.ts"
import { presetTopics } from "./presetTopics.ts"
import { listsSensors, type WatchSettings } from "./watches.ts"

type WatchError = readonly [keys: ReadonlyArray<string>, message: string]

const presetFilters = { zigbee2mqtt: /^[^+]+\/#$/, sparkplug: /^(?:[^+]*\/)?spBv1\.0\/(?:[^+/]+\/)?#$/ }

const sensorError = (
  { offlineMillis, offlinePayload, offlineWhen, onlinePayload, onlineWhen, preset, topics }: WatchSettings
): WatchError | undefined => {
  const payloads = ["online_payload", "offline_payload", "online_when", "offline_when"]
  if (preset === "none") {
    if (onlineWhen + offlineWhen !== "") {
      if (new Set(["", onlineWhen, offlineWhen]).size < 3 || onlinePayload + offlinePayload !== "") {
        return [payloads, "expected two different conditions, online_when and offline_when, and no payloads"]
      }
    } else if (new Set(["", onlinePayload, offlinePayload]).size < 3) {
      return [payloads, "expected two different payloads: online_payload and offline_payload"]
    }
    if (topics.length === 0) return [["topics"], "missing: the filters of the availability topics"]
  } else if (onlinePayload + offlinePayload + onlineWhen + offlineWhen !== "") {
    return [payloads, "a watch has a preset or payloads, not both"]
  } else if (topics.length === 0 || !topics.every((filter) => presetFilters[preset].test(filter))) {
    return [["topics"], `this preset needs topics such as "${presetTopics[preset]}", without +`]
  }
  return offlineMillis === Infinity
    ? [["offline_for"], "missing: a watch with a preset or payloads needs offline_for"]
    : undefined
}

const valueError = (watch: WatchSettings, hasSensors: boolean): WatchError | undefined => {
  const { forMillis, offlineMillis, silentMillis, topics, until, when } = watch
  if (when === "") return until === "" && forMillis === 0 ? undefined : [["until", "for"], "needs a condition in when"]
  if (topics.length === 0) return [["topics"], "missing: the filters of the topics whose values it watches"]
  return hasSensors || Math.min(offlineMillis, silentMillis) < Infinity
    ? [["when"], "a watch looks at values or at missing messages, not both. Make two watches"]
    : undefined
}

const errorOf = (watch: WatchSettings): WatchError | undefined => {
  const { devices, except, name, offlineMillis, silentMillis, tags, topics } = watch
  const hasDevices = devices.length + tags.length > 0
  if (!/^[\w-]{1,64}$/.test(name)) return [[], "a watch's name has 1 to 64 letters a-z, digits, - and _"]
  const hasSensors = listsSensors(watch) || watch.onlinePayload + watch.onlineWhen !== ""
  const error = valueError(watch, hasSensors) ?? (hasSensors ? sensorError(watch) : undefined)
  if (error !== undefined) return error
  if (topics.length === 0) {
    if (!hasDevices) return [["devices", "tags", "topics"], "missing: a watch needs devices, tags or topics"]
    return Math.min(offlineMillis, silentMillis) === Infinity
      ? [["offline_for", "no_message_for"], "missing: a watch needs offline_for or no_message_for"]
      : undefined
  }
  if (hasDevices) return [["topics"], "a watch has topics or devices, not both. Make two watches"]
  if (!hasSensors && offlineMillis !== Infinity) {
    return [["offline_for"], "only for devices. Topics take no_message_for"]
  }
  if (!hasSensors && silentMillis === Infinity && watch.when === "") {
    return [["no_message_for"], "missing: a watch of topics needs it, or a condition in when"]
  }
  return except.every(isPlainFilter) ? undefined : [["except"], "expected topic filters"]
}

export const watchErrors = (all: ReadonlyArray<WatchSettings>): ReadonlyArray<CrossError> =>
  all.flatMap((watch) => {
    const [keys, message] = errorOf(watch) ?? []
    const table = ["watches", watch.name]
    return message === undefined ? [] : { paths: [...(keys ?? []).map((key) => [...table, key]), table], message }
  })

/** Finds a wildcard of the wrong kind. It is valid, but stands only for itself. */
export const watchWarnings = ({ devices, except, name, tags, topics }: WatchSettings): ReadonlyArray<string> => {
  const about = (key: string, values: ReadonlyArray<string>, wrong: RegExp, advice: string) =>
    values.filter((one) => wrong.test(one)).map((one) => `watches.${name}.${key}: in ${JSON.stringify(one)}, ${advice}`)
  const forTopics = "* is no wildcard. Use + for one whole level of a topic, or # for all further levels"
  return [
    ...about("topics", topics, /\*/, forTopics),
    ...about("except", topics.length > 0 ? except : [], /\*/, forTopics),
    ...about("tags", tags, /\*/, "* is no wildcard. Name each tag"),
    ...about("devices", devices, /(?:^|[/_-])[+#]$/, "+ and # are no wildcards. Use * for any text")
  ]
}
