// Makes the list in docs/reference/metrics.md. Gauges exist only in a running broker, so their names and help come from
// the text of their source. test/product/docs/guides/interfaces.long.test.ts compares the page with a broker.
import * as fs from "node:fs"
import * as path from "node:path"
import { counterFamilies, timeFamilies } from "../../src/metrics/counterFamilies.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { code, type Lines, prose, table } from "./markdown.ts"

const source = (file: string): string => fs.readFileSync(path.resolve(import.meta.dirname, "../../src", file), "utf8")

/** A metric has the labels of all patterns that match its name. */
const labels: ReadonlyArray<readonly [RegExp, string]> = [
  [/^build_info/, "version,runtime"],
  [/^alerts_active/, "kind,severity"],
  [/^connections(_limit)?$/, "listener"],
  [/^(certificate|acme)_expiry/, "setting,of"],
  [/^cluster_nodes/, "state"],
  [/^cluster_replica_current/, "holder"],
  [/^authentication_seconds/, "authenticator"],
  [/^bridge_/, "bridge"],
  [/^kafka_source_/, "source"],
  [/^message_rule_/, "rule"],
  [/^stream_/, "stream"],
  [/^plugin_/, "plugin"],
  [/^tenant_/, "tenant"],
  [/^(notifications_|channel_)/, "channel"],
  [/^bridge_messages/, "direction"],
  [/^kafka_source_records/, "outcome"],
  [/^plugin_calls/, "result"],
  [/^(acme_failing|bridge_dropped|message_rule_dropped)/, "reason"],
  [/^(limit_reached|bridge_queue_nearly_full|stream_expired)/, "limit"]
]

const row = (name: string, type: string, help: string): Lines => {
  const names = labels.filter(([pattern]) => pattern.test(name)).map(([, label]) => label).join(",")
  return [code(`emqttd_${name}${names === "" ? "" : `{${names}}`}`), type, prose(help)]
}

/** Finds calls such as `gauge("name", "help"`. The help may be a constant just above the call. */
const declaredIn = (...files: Lines): ReadonlyArray<Lines> =>
  files.flatMap((file) => [
    ...source(file).matchAll(
      /(?:help = "(.*)"\s+return )?\b(gauge|counter|histogram)(?:Family)?\(\s*"(\w+)",\s*(?:"(.*?)",)?/g
    )
  ]).map(([, above, type = "", name = "", help = above ?? ""]) => row(name, type, help))

const plainReasons: ReadonlyMap<string, string> = new Map([
  ["mailbox_full", "Dropped because the mailbox of the session was full."],
  ["too_large", "Dropped because the packet is larger than the client accepts."],
  ["expired", "Dropped because the message expired while it waited."]
])

/** The comments of the counters. Those that describe several counters at once are left out. */
const counterNotes = (): ReadonlyMap<string, string> =>
  new Map(
    [...source("metrics/Counters.ts").matchAll(/\/\*\*((?:(?!\*\/)[^])*)\*\/\s+(\w+_total) = 0/g)]
      .map(([, comment = "", name = ""]) => [name, comment.replaceAll(/\s+\*?\s*/g, " ").trim()] as const)
      .filter(([, note]) => !/, and |^Responses /.test(note))
  )

export const metricsPage = (): Lines => {
  const counters = new Counters()
  const notes = counterNotes()
  const short = (name: string) => name.slice("emqttd_".length)
  const totals = counterFamilies(counters.snapshot()).toSorted((a, b) => a.name < b.name ? -1 : 1)
  const part = (title: string, rows: ReadonlyArray<Lines>) => [
    `## ${title}`,
    "",
    ...table(["metric", "type", "meaning"], rows)
  ]
  const reasons = totals.filter(({ name }) => name.endsWith("_dropped_total")).flatMap(({ name, samples }) =>
    samples.flatMap(({ labels: { reason } }) => {
      if (reason === undefined) return []
      const note = notes.get(short(name).replace(/total$/, `${reason}_total`)) ?? plainReasons.get(reason) ?? ""
      return [[code(name), code(reason), prose(note)]]
    })
  )
  return [
    ...part(
      "Node metrics",
      declaredIn(
        "manage/metrics/processMetrics.ts",
        "features/certificates/metrics.ts",
        "features/backups/metrics.ts",
        "features/receipts/layer.ts",
        "features/deadLetters/layer.ts",
        "manage/web/metrics/metricsPart.ts"
      )
    ),
    ...part("Latency metrics", timeFamilies(counters).map(({ help, name, type }) => row(short(name), type, help))),
    ...part("Bridge metrics", declaredIn("features/bridges/metrics.ts")),
    ...part("Kafka source metrics", declaredIn("features/kafka/metrics.ts")),
    ...part("Message rule metrics", declaredIn("features/messageRules/metrics.ts")),
    ...part("Stream metrics", declaredIn("manage/streams/metrics.ts")),
    ...part("Channel metrics", declaredIn("features/alerts/channels/ChannelStatus.ts")),
    ...part("Tenant metrics", declaredIn("features/tenants/usage/TenantMetrics.ts")),
    ...part("Plugin metrics", declaredIn("features/plugins/metrics.ts")),
    ...part(
      "Counters",
      totals.map(({ help, name, samples, type }) => {
        const names = Object.keys(samples[0]?.labels ?? {}).join(",")
        return [code(names === "" ? name : `${name}{${names}}`), type, prose(notes.get(short(name)) ?? help)]
      })
    ),
    "## Reasons for dropped messages",
    "",
    ...table(["metric", "reason", "meaning"], reasons)
  ]
}
