// Records as the executables of 0.3.0, 0.4.0 and 0.5.0 wrote them, from `emqttd store export` of a node in a cluster.
// They show what users have on their disks, so never make them with a later release.
import { readFileSync } from "node:fs"
import type { RecordRow } from "../../../src/store/Engine.ts"

export const releasedRecords: ReadonlyArray<RecordRow & { readonly release: string }> = readFileSync(
  new URL("releasedRecords.jsonl", import.meta.url),
  "utf8"
).trim().split("\n").map((line) => JSON.parse(line)).map((row) => ({ ...row, value: Buffer.from(row.value, "base64") }))

/** Without a key, it returns the first record of this kind. */
export const released = (release: string, kind: string, key?: string): RecordRow => {
  const row = releasedRecords.find((one) =>
    one.release === release && one.kind === kind && one.key === (key ?? one.key)
  )
  if (row === undefined) throw new Error(`${release} has no such record of the kind ${kind}`)
  return { kind, key: row.key, value: row.value }
}
