// The settings that should be the same on all nodes of a cluster. If they differ, a client gets other rights, limits or
// messages when it connects to another node. Pure.
// Invariant: secrets, paths and addresses are not among them.
import { Record, Schema } from "effect"
import type { Settings } from "./Settings.ts"
import { tableSchemas } from "./SettingsSchema.ts"
import { isTree } from "./SettingsSource.ts"

const uniformKeys = {
  access: ["anonymous", "refused_subscriptions"],
  authentication: ["links", "on_failure", "takeover"],
  authorization: ["no_match", "deny_action", "deny_covers"],
  cluster: ["adopt_after", "forget_after", "max_frame", "minority", "suspicion_timeout", "takeover_timeout"],
  connection: [
    "max_client_id_length",
    "max_packet_size",
    "max_topic_length",
    "max_topic_levels",
    "maximum_qos",
    "retain_available",
    "shared_available",
    "wildcard_available"
  ],
  queue: ["capacity", "max_bytes", "store_qos0", "when_full"],
  retain: ["expiry", "max_messages", "max_payload", "max_total"],
  session: ["max_expiry", "max_subscriptions", "persistent_expiry"],
  shared: ["strategy"],
  store: ["durability", "engine"],
  will: ["max_delay"]
}

/** Only the names of these tables are compared, because their values have secrets and paths. */
const namedTables = ["message_rules", "zones"] as const

/** Values as texts, by keys such as "queue.capacity". */
export const uniformSettings = (settings: Settings): ReadonlyMap<string, string> => {
  const uniform = new Map<string, string>()
  for (const [name, keys] of Record.toEntries(uniformKeys)) {
    const table = Schema.encodeSync(tableSchemas[name])(settings[name])
    if (isTree(table)) { for (const key of keys) uniform.set(`${name}.${key}`, String(table[key])) }
  }
  for (const table of namedTables) uniform.set(table, settings[table].map(({ name }) => name).sort().join())
  return uniform
}

export interface DifferentSetting {
  readonly key: string
  readonly values: ReadonlyArray<{ readonly value: string; readonly nodes: ReadonlyArray<string> }>
}

/**
 * Compares the uniform settings of nodes. If the release of a node does not know a key, that node is left out for this
 * key.
 */
export const differentSettings = (
  byNode: ReadonlyMap<string, ReadonlyMap<string, string>>
): ReadonlyArray<DifferentSetting> => {
  const rows = [...byNode].flatMap(([node, uniform]) => [...uniform].map(([key, value]) => ({ node, key, value })))
  return [...Map.groupBy(rows, ({ key }) => key)]
    .map(([key, ofKey]) => ({
      key,
      values: [...Map.groupBy(ofKey, ({ value }) => value)]
        .map(([value, same]) => ({ value, nodes: same.map(({ node }) => node).sort() }))
    }))
    .filter(({ values }) => values.length > 1)
}
