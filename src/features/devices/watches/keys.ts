// The keys in the table of watched topics. A topic is its own key. Sensors and readings have a prefix that ends with
// U+0000, which no topic contains, and begins with a $, which no wildcard matches.
import { shortDigest } from "../../../broker/session/KeptQueues.ts"
import { listsSensors, type WatchSettings } from "../settings/watches.ts"

const sensorPrefix = "$\0"

export const sensorKey = (id: string): string => sensorPrefix + id

export const isSensorKey = (key: string): boolean => key.startsWith(sensorPrefix)

export const prefixOfKey = (key: string): string => key.slice(0, key.indexOf("\0") + 1)

/** The topic, or the id of the sensor. */
export const nameOfKey = (key: string): string => key.slice(key.indexOf("\0") + 1)

/** A reading says nothing about another condition, so a watch whose `when` changes begins anew. */
export const prefixOfWatch = (watch: WatchSettings): string =>
  watch.when !== "" ? `$${watch.name} ${shortDigest(watch.when)}\0` : listsSensors(watch) ? sensorPrefix : ""
