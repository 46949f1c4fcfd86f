// Checks the invariants of store replicas against the rows on the simulated disks.
import assert from "node:assert/strict"
import { Effect } from "effect"
import { adoptionKind } from "../../../src/manage/cluster/Adoption.ts"
import { hasMade, isOfReplication, readReplication } from "../../../src/store/replication/records.ts"
import { readStoredMember, storeIdOf } from "../../../src/store/workers/storedMember.ts"
import { rule } from "../../support/invariants/rule.ts"
import type { StoreContent } from "./Disk.ts"
import type { Machine } from "./Machine.ts"

const numbersOf = ({ engine }: StoreContent) => Effect.runSync(readReplication(engine))

const replicasOf = (owner: string, holder: Machine | undefined): ReadonlyArray<StoreContent> =>
  [...holder?.disk.replicas.values() ?? []].flatMap(({ content, mark }) => mark?.owner === owner ? content : [])

/** True if the running member says that its holder has each commit that counts. */
export const hasCurrentReplica = ({ broker, name }: Machine): boolean =>
  broker?.clusteredNode.storeReplicas?.statuses.get(name).isComplete === true

/** A commit counts only when both disks have it, or when the owner has said that its replica is not current. */
export const watchCommits = ({ clusteredNode }, machineOf: (name: string) => Machine, fail: (text: string) => void) => {
  const { options: { replication } = {}, statuses } = clusteredNode?.storeReplicas ?? {}
  if (replication === undefined) return
  const [{ self }, commit] = [clusteredNode.membership, replication.commit.bind(replication)]
  replication.commit = Effect.fnUntraced(function* (changes, now) {
    // The changes are in the next commit. One without changes may follow it, which stores the backlog.
    const before = replication.position.commit
    yield* commit(changes, now)
    const { holder, isComplete } = statuses.get(self)
    const has = (replica: StoreContent) => numbersOf(replica).position.commit > before
    if (isComplete && !replicasOf(self, machineOf(holder)).some(has)) fail(`${holder} lacks a commit of ${self}`)
  })
}

const rowsOf = ({ engine: { messages, records, retained, sessions } }: StoreContent) => ({
  sessions: new Map(Array.from(sessions, ([number, { awaitingPubrel, deliveries, row, subscriptions }]) => [number, [
    row.clientId,
    [...subscriptions.keys()].sort(),
    [...awaitingPubrel].sort(),
    Array.from(deliveries.values(), ({ message, sequence, state }) => `${sequence} ${message} ${state}`)
  ]])),
  messages: new Set(messages.keys()),
  retained: new Map(Array.from(retained, ([topic, { packet }]) => [topic, Buffer.from(packet).toString("latin1")])),
  records: new Map(
    [...records].filter(([kind]) => !isOfReplication(kind)).flatMap(([kind, rows]) =>
      Array.from(rows, ([key, { value }]) => [`${kind} ${key}`, Buffer.from(value).toString("latin1")])
    )
  )
})

/** These rules hold when the cluster is at rest. */
export const checkReplicas = (running: ReadonlyArray<Machine>): void => {
  const adopted = running.flatMap(({ broker }) => [...broker.builtIn.records.of(adoptionKind).all()])
  for (const { broker: { clusteredNode }, disk: { content }, name } of running) {
    rule(!adopted.some((one) => one.name === storeIdOf(clusteredNode.storedMember)), `${name} has no adopted store`)
    const { position, starts } = numbersOf(content)
    for (const replica of running.flatMap((holder) => replicasOf(name, holder))) {
      const own = numbersOf(replica).position
      rule(hasMade({ starts, commit: position.commit }, own), `the replica of ${name} is a prefix of its commits`)
      if (own.commit === position.commit) assert.deepEqual(rowsOf(replica), rowsOf(content), `the replica of ${name}`)
    }
  }
}

/** A replica is deleted only after an adoption of its store, or if its owner's store has all its commits. */
export const mayDelete = (replica: StoreContent, owner: Machine, holder: Machine): boolean => {
  const store = storeIdOf(Effect.runSync(readStoredMember(replica.engine)))
  if (holder.disk.content.engine.records.get(adoptionKind.name)?.has(store)) {
    const isOfClient = ({ deliveries }) => deliveries.size > 0
    const { directory, host, state } = holder.broker.builtIn.records.of(adoptionKind).find(store)
    return state !== "running" &&
      (host !== holder.name || directory !== undefined || state === "failed" ||
        ![...replica.engine.sessions.values()].some(isOfClient))
  }
  const { position: { commit }, starts } = numbersOf(owner.disk.content)
  return hasMade({ starts, commit }, numbersOf(replica).position)
}
