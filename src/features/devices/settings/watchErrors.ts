// Checks that the settings of a watch fit each other. Pure.
import { isPlainFilter } from "../../../config/sections/streams.ts"
import type { CrossError } from "../../../config/SettingsDeclaration.ts"
import type { WatchSettings } from "./watches.ts"

const errorOf = (watch: WatchSettings): readonly [keys: ReadonlyArray<string>, message: string] | undefined => {
  const { devices, except, name, offlineMillis, silentMillis, tags, topics } = watch
  const hasDevices = devices.length + tags.length > 0
  if (!/^[\w-]{1,64}$/.test(name)) return [[], "a watch's name has 1 to 64 letters a-z, digits, - and _"]
  if (topics.length === 0) {
    if (!hasDevices) return [["devices", "tags", "topics"], "missing: a watch needs devices, tags or topics"]
    return Math.min(offlineMillis, silentMillis) === Infinity
      ? [["offline_for", "no_message_for"], "missing: a watch needs offline_for or no_message_for"]
      : undefined
  }
  if (hasDevices) return [["topics"], "a watch has topics or devices, not both. Make two watches"]
  if (offlineMillis !== Infinity) return [["offline_for"], "only for devices. Topics take no_message_for"]
  if (silentMillis === Infinity) return [["no_message_for"], "missing: a watch of topics needs it"]
  return except.every(isPlainFilter) ? undefined : [["except"], "expected topic filters"]
}

export const watchErrors = (all: ReadonlyArray<WatchSettings>): ReadonlyArray<CrossError> =>
  all.flatMap((watch) => {
    const [keys, message] = errorOf(watch) ?? []
    const table = ["watches", watch.name]
    return message === undefined ? [] : { paths: [...(keys ?? []).map((key) => [...table, key]), table], message }
  })
