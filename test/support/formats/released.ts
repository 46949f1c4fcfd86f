// Stores, backups and exports as each release has left them after kill -9. makeFixtures.ts makes them.
// Invariant: this file uses no code of the store, so it gives the released formats whatever the store does today.
import * as fs from "node:fs"
import * as path from "node:path"
import { gunzipSync } from "node:zlib"
import type { PostgresDatabase } from "../PostgresServer.ts"

/** The store of a node of a cluster. Only a cluster gives messages an id, and has outboxes. */
export const member = "0.5.0-member"
/** The folders of the fixtures. */
export const releases = ["0.2.0", "0.3.0", "0.4.0", "0.5.0", member] as const

export const fixture = (release: string, name: string): Buffer =>
  gunzipSync(fs.readFileSync(path.join(import.meta.dirname, release, `${name}.gz`)))

export const exportOf = (release: string, engine: string): ReadonlyArray<string> =>
  fixture(release, `${engine}.jsonl`).toString().trimEnd().split("\n")

/** It has all byte values, and is too large to be stored inside a delivery of format 2. */
export const largePayload = Buffer.from(Array.from({ length: 3_000 }, (_, at) => at % 256))

/** What the stores of a release have beside those of 0.2.0. */
export const featuresOf = (release: string) => ({
  hasDelayed: release >= "0.3.0",
  hasJobs: release >= "0.4.0",
  hasStreams: release >= "0.4.0",
  hasDigests: release >= "0.4.0",
  hasTenants: release >= "0.5.0"
})

/** The settings that the content of these stores needs. The bridge and the rule have a queue. */
export const settingsOf = (release: string, remotePort: number, sinkPort: number): string => {
  const { hasJobs, hasStreams, hasTenants } = featuresOf(release)
  return `
[bridges.cloud]
addresses = ["mqtt://127.0.0.1:${remotePort}"]
[[bridges.cloud.topics]]
filter = "bridged/#"
qos = 1
[message_rules.archive]
sql = 'SELECT payload FROM "ruled/#"'
sink = "web"
[sinks.web]
type = "http"
url = "http://127.0.0.1:${sinkPort}/"
body = "lines"
${hasJobs ? `[[shared.groups]]\nname = "workers"\nmax_deliveries = 2\ndead_letter_topic = "dead"` : ""}
${hasStreams ? `[streams.home]\nfilters = ["home/#"]\nmax_age = "never"` : ""}
${hasTenants ? `[authentication]\nlinks = ["users", "anonymous"]` : ""}
`
}

/** Writes the store into the directory `data`. Most of it is still in the write-ahead log. */
export const writeSqlite = (release: string, data: string): void => {
  for (const name of ["store.sqlite", "store.sqlite-wal"]) {
    fs.writeFileSync(path.join(data, name), fixture(release, name), { mode: 0o600 })
  }
}

/** Writes the store into a new schema. `moreSql` runs while that is still called emqttd. */
export const writePostgres = (release: string, server: PostgresDatabase, schema: string, moreSql = ""): void =>
  server.load([fixture(release, "postgres.sql"), moreSql, `ALTER SCHEMA emqttd RENAME TO ${schema};`].join("\n"))
