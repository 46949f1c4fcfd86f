// Finds out whether a store without a provenance (cluster/membership/Provenance.ts) was in a cluster. The first releases
// recorded none, but their other records name the members.
import { Effect } from "effect"
import { nodeDefaults } from "../../config/sections/node.ts"
import type { Settings } from "../../config/Settings.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { eachRecord } from "../eachRecord.ts"
import type { Engine } from "../Engine.ts"
import { readOtherMembers, readStoredMember } from "../workers/storedMember.ts"

/** The timestamp of a replicated record has a time and a flag in these bytes. The name of its node follows. */
const timestampBytes = 9

const nodeOf = (name: string): string => nodeOfWorker(name) ?? name

/** True if the store names a member that cannot be a worker of a single node. */
export const wasInCluster = Effect.fnUntraced(function* (reader: Pick<Engine, "readRecords">, { node }: Settings) {
  const names = new Set([(yield* readStoredMember(reader))?.name, ...yield* readOtherMembers(reader)])
  yield* eachRecord(reader, "cluster_record", ({ value }) => {
    if (value.length >= timestampBytes) names.add(Buffer.from(value).toString("utf8", timestampBytes))
  })
  const self = node.worker > 0 ? nodeOf(node.name) : node.name
  // Without a cluster, a node has its configured name or the default one.
  const own = nodeOfWorker(self) === undefined ? [self, nodeDefaults.name] : [self]
  const members = [...names].filter((name) => name !== undefined)
  const hadWorkers = members.some((name) => own.includes(nodeOfWorker(name) ?? ""))
  return members.some((name) => !hadWorkers || !(own.includes(name) || own.includes(nodeOf(name))))
})
