// Makes metric families from the counters and histograms of a process. Counters whose names end with a packet type, a
// quality of service or a reason become one family with labels. Pure.
// A new counter appears without a change here, as `emqttd_` and its name.
import { getOrInsert } from "../base/std/collections.ts"
import type { Counters } from "./Counters.ts"
import { counter, type Family, type Labels } from "./Family.ts"
import type { Histogram } from "./Histogram.ts"

/** The captured parts of a counter's name become the values of these labels, in this order. */
const labelled: ReadonlyArray<
  readonly [pattern: RegExp, family: string, labels: ReadonlyArray<string>, help: string]
> = [
  [/^packets_(received|sent)_(\w+)_total$/, "packets_total", ["direction", "type"], "MQTT packets."],
  [/^packets_missed_(\w+)_total$/, "acknowledgements_missed_total", ["type"], "Acknowledgements without an exchange."],
  [
    /^messages_(received|sent)_qos(\d)_total$/,
    "messages_total",
    ["direction", "qos"],
    "PUBLISH packets by their quality of service."
  ],
  [/^bytes_(received|sent)_total$/, "traffic_bytes_total", ["direction"], "Bytes of MQTT connections."],
  [/^cluster_bytes_(received|sent)_total$/, "cluster_traffic_bytes_total", ["direction"], "Bytes between nodes."],
  [
    /^deliveries_dropped_(\w+)_total$/,
    "deliveries_dropped_total",
    ["reason"],
    "Messages that a subscriber did not get. One message counts once for each subscriber."
  ],
  [/^forward_dropped_(\w+)_total$/, "forward_dropped_total", ["reason"], "Messages that another node did not get."]
]

/** Each of these counters is only the sum of a family with labels. */
const sums: ReadonlySet<string> = new Set(["packets_received_total", "packets_sent_total"])

export const counterFamilies = (snapshot: Readonly<Record<string, number>>): ReadonlyArray<Family> => {
  const families = new Map<string, { readonly help: string; readonly samples: Array<[Labels, number]> }>()
  for (const [key, value] of Object.entries(snapshot)) {
    if (sums.has(key)) continue
    const { help, labels, name } = familyOf(key)
    getOrInsert(families, name, () => ({ help, samples: [] })).samples.push([labels, value])
  }
  return [...families].map(([name, { help, samples }]) => counter(name, help, samples))
}

const familyOf = (key: string): { readonly name: string; readonly help: string; readonly labels: Labels } => {
  for (const [pattern, name, labels, help] of labelled) {
    const match = pattern.exec(key)
    if (match === null) continue
    return { name, help, labels: Object.fromEntries(labels.map((label, index) => [label, match[index + 1] ?? ""])) }
  }
  const words = key.replace(/_total$/, "").replaceAll("_", " ")
  return { name: key, help: `Since the start: ${words}.`, labels: {} }
}

export const timeFamilies = ({ times }: Counters): ReadonlyArray<Family> => [
  histogramFamily(
    "publish_delivery_seconds",
    "Samples of the time from the arrival of a PUBLISH to the last write to its subscribers.",
    [[{}, times.publish.delivered]]
  ),
  histogramFamily(
    "publish_acknowledgement_seconds",
    "Samples of the time from the arrival of a PUBLISH to its PUBACK or PUBREC.",
    [[{}, times.publish.acknowledged]]
  ),
  histogramFamily("store_commit_seconds", "Time in which the store writes a batch.", [[{}, times.storeCommit]]),
  histogramFamily(
    "authentication_seconds",
    "Time in which an authenticator responds.",
    [...times.authenticators].map(([authenticator, histogram]) => [{ authenticator }, histogram])
  ),
  histogramFamily(
    "event_loop_delay_seconds",
    "Delay of the clock of the broker. All clients wait that long.",
    [[{}, times.eventLoopDelay]]
  )
]

export const histogramFamily = (
  name: string,
  help: string,
  histograms: ReadonlyArray<readonly [Labels, Histogram]>
): Family => ({
  name: `emqttd_${name}`,
  type: "histogram",
  help,
  across: "sum",
  samples: histograms.map(([labels, { counts, sumMillis }]) => ({
    labels,
    value: sumMillis / 1000,
    buckets: [...counts]
  }))
})
