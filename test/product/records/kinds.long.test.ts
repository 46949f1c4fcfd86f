// What each kind of record declares, tried on real brokers. A new kind is tested here once it has a file in samples/.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { keyKind } from "../../../src/access/keys/ApiKeys.ts"
import { provenanceAtStart } from "../../../src/app/cluster/readOwnData.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { importNode } from "../../../src/cli/store/jobs.ts"
import { prepareJoin } from "../../../src/cli/store/prepareJoin.ts"
import { removeSecrets } from "../../../src/features/backups/removeSecrets.ts"
import { recordKinds } from "../../../src/app/recordKinds.ts"
import type { RecordRow } from "../../../src/store/Engine.ts"
import type { RecordKind } from "../../../src/store/RecordKind.ts"
import { openSqliteReader } from "../../../src/store/sqlite/openReader.ts"
import { exportStore } from "../../../src/store/transfer/exportStore.ts"
import type { Line } from "../../../src/store/transfer/lines.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { BrokerCluster, type ClusteredBroker, until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { sampleOf } from "./samples.ts"
import { redactionOf } from "../../../src/features/backups/Redaction.ts"

let cluster: BrokerCluster
let next: { readonly isAlone?: boolean; readonly dataDir?: string } = {}
beforeEach(() => {
  cluster = new BrokerCluster((settings) => ({
    ...settings,
    node: { ...settings.node, dataDir: next.dataDir ?? settings.node.dataDir },
    admin: defaultSettings.admin,
    cluster: next.isAlone ? defaultSettings.cluster : { ...settings.cluster, peers: [], forgetAfterMillis: 400 }
  }))
})
afterEach(() => cluster.stop())

const stop = async (name: string) => {
  const node = cluster.nodes.get(name)
  if (node === undefined) return
  const { journal } = node.broker.services
  await Effect.runPromise(awaitBatch(journal, journal.barrier()))
  await node.end()
  cluster.nodes.delete(name)
}

const start = async (name: string, how: typeof next = {}) => {
  await stop(name)
  next = how
  return cluster.startOne(name)
}

/** Returns the error, or "" if the link is up. */
const link = async (from: ClusteredBroker, { broker }: ClusteredBroker): Promise<string> =>
  (await adminCall(from, "POST", "/api/v1/cluster/join", { address: broker.currentSettings.cluster.listen }))
    .body.message ?? ""

const recordsOf = ({ broker: { builtIn, nodeSettings, sessions } }: ClusteredBroker, kind: RecordKind) =>
  [...builtIn.records.all, nodeSettings.revisions, sessions.bridges].find((one) => one.kind.name === kind.name) ??
    assert.fail()

const add = (node: ClusteredBroker, ...kinds: ReadonlyArray<RecordKind>) => {
  for (const kind of kinds) {
    assert.isTrue(recordsOf(node, kind).take(sampleOf(kind).key, sampleOf(kind).value), kind.name)
  }
  return node
}

const namesOf = (kinds: ReadonlyArray<RecordKind>) => kinds.map(({ name }) => name)
const heldBy = (node: ClusteredBroker) => namesOf(recordKinds.filter((kind) => recordsOf(node, kind).size > 0))
const replicaOf = ({ broker }: ClusteredBroker) => broker.clusteredNode?.records ?? assert.fail()
const refusedAt = ({ broker }: ClusteredBroker) => broker.clusteredNode?.guard?.refusals.map(({ node }) => node)
const areEqual = (...nodes: ReadonlyArray<ClusteredBroker>) =>
  new Set(nodes.map((node) => replicaOf(node).timestamps.digest.join())).size === 1

const startMember = async () => {
  const node = await start("a")
  await adminCall(node, "POST", "/api/v1/keys", { name: "ours", role: "viewer" })
  return node
}

const prepare = async ({ broker, folder, name }: ClusteredBroker, merge: boolean) => {
  await stop(name)
  const archive = join(folder, "archive")
  const report = await Effect.runPromise(
    prepareJoin(broker.services.settings, { merge, dryRun: false }, archive, () => {})
  )
  return { report, archive: readFileSync(archive, "utf8") }
}

it("credentials and permissions need consent, stay deleted, and lock the node if they are lost", () => {
  const strict = recordKinds.filter((kind) =>
    kind.join.needsConsent(sampleOf(kind).key) && kind.deletion !== "expires" && kind.damage === "lock"
  )
  assert.includeMembers(namesOf(strict), ["user", "api_key", "account", "rule", "upload", "client_certificate"])
  assert.strictEqual(new Set(namesOf(recordKinds)).size, recordKinds.length)
})

describe.each(recordKinds)("$name", (kind) => {
  const sample = sampleOf(kind)

  it("of a foreign node reaches the cluster only with consent", async () => {
    const a = await startMember()
    add(await start("f", { isAlone: true }), kind)
    let f = await start("f")
    if (!kind.join.needsConsent(sample.key)) return assert.strictEqual(await link(f, a), "")
    assert.match(await link(f, a), /f has .* from outside this cluster.*prepare-join/)
    const { archive, report } = await prepare(f, false)
    assert.strictEqual(report[0], "This node gives these up:")
    assert.include(archive, Buffer.from(sample.value).toString("base64"))
    f = await start("f")
    assert.strictEqual(await link(f, a), "")
    await until("equal records", () => areEqual(a, f))
    assert.deepStrictEqual([heldBy(f), recordsOf(f, keyKind).size], [["api_key"], 1])
  })

  it("is reported if it is damaged, and locks the node if it says so", async () => {
    const { folder } = add(await start("a", { isAlone: true }), kind)
    await stop("a")
    const database = new DatabaseSync(join(folder, "store.sqlite"))
    const damage = database.prepare("UPDATE record SET body = substr(body, 2) WHERE kind = ?").run(kind.name)
    database.close()
    assert.strictEqual(damage.changes, 1)
    const a = await start("a", { isAlone: true })
    const { all, isLocked } = a.broker.losses
    assert.deepStrictEqual([heldBy(a), all.map(({ key }) => key[0]), isLocked], [
      [],
      [kind.name],
      kind.damage === "lock"
    ])
  })
})

it("a merge brings the kinds that keep their records", async () => {
  const a = await startMember()
  await prepare(add(await start("f", { isAlone: true }), ...recordKinds), true)
  const f = await start("f")
  assert.strictEqual(await link(f, a), "")
  await until("equal records", () => areEqual(a, f))
  const merged = recordKinds.filter((kind) => kind.join.kept([sampleOf(kind)], { node: "f", time: 1 }).length > 0)
  assert.deepStrictEqual(heldBy(a), namesOf(merged))
})

it("an export and a backup without secrets have all kinds, and the export counts the newer ones", async () => {
  const { folder } = add(await start("a", { isAlone: true }), ...recordKinds)
  await stop("a")
  const file = join(folder, "store.sqlite")
  const lines: Array<Line> = []
  await Effect.runPromise(Effect.scoped(
    Effect.flatMap(
      openSqliteReader(file),
      (reader) => exportStore(reader, (some) => Effect.sync(() => lines.push(...some)))
    )
  ))
  const dataDir = join(folder, "imported")
  const settings = { ...defaultSettings, node: { ...defaultSettings.node, dataDir } }
  await Effect.runPromise(importNode(settings, lines.map((line) => JSON.stringify(line)), () => {}))
  assert.deepStrictEqual(heldBy(await start("b", { isAlone: true, dataDir })), namesOf(recordKinds))

  await removeSecrets(file, redactionOf(recordKinds), () => {})
  const kept = recordKinds.filter(({ backup, codec, name }) => {
    const { key, value } = sampleOf({ name })
    return backup === "whole" || backup.withoutSecrets(codec.decode(key, value)) !== null
  })
  assert.deepStrictEqual(heldBy(await start("a", { isAlone: true })), namesOf(kept))
})

describe("a node that returns after cluster.forget_after", () => {
  const permanent = recordKinds.filter(({ deletion }) => deletion === "permanent")

  /** b has all samples and is down. a has deleted them, and its tombstones are older than `forget_after`. */
  const deleteWhileAway = async () => {
    const [a, b] = [add(await start("a"), ...recordKinds), await start("b")]
    await link(b, a)
    await until("b has all kinds", () => heldBy(b).length === recordKinds.length)
    await stop("b")
    for (const kind of recordKinds) recordsOf(a, kind).take(sampleOf(kind).key, null)
    await age(a)
    return a
  }

  /** Returns when a new tombstone of a kind with "expires" has ended. */
  const age = async (node: ClusteredBroker) => {
    Object.assign(replicaOf(node), { maxForAbsent: 0 }).recorded("ban", "client_id:brief", null)
    await until("the tombstones are old", () => replicaOf(node).timestamps.tombstones.expiring === 0)
  }

  it("brings back no record of a permanent kind, also through a member that has joined since", async () => {
    await deleteWhileAway()
    const [a, c] = [await start("a"), await start("c")]
    await link(c, a)
    await until("c has the tombstones", () => areEqual(a, c))
    await stop("a")
    const b = await start("b")
    assert.strictEqual(await link(b, c), "")
    await until("equal records", () => areEqual(b, c))
    const others = namesOf(recordKinds.filter((kind) => !permanent.includes(kind)))
    assert.deepStrictEqual([heldBy(b), heldBy(c)], [others, others])
  })

  it("is refused once the cluster has dropped tombstones that it lacks, until the operator decides", async () => {
    let a = await deleteWhileAway()
    const c = await start("c")
    await link(c, a)
    for (let count = 0; count < 10; count++) replicaOf(a).recorded("user", `${count}`, null)
    await until("c has them", () => areEqual(a, c))
    await age(a)
    await age(c)
    const trim = (node: ClusteredBroker) => Object.assign(replicaOf(node), { maxPermanent: 10 }).tick(Infinity)
    trim(a)
    // c may still count b as a member, and does not know its release.
    await until("c has the horizon", () => c.broker.clusteredNode?.guard?.horizon !== undefined)
    trim(c)
    assert.deepStrictEqual([a, c].map((node) => replicaOf(node).timestamps.tombstones.permanent), [10, 10])
    await stop("c")
    a = await start("a")
    let b = await start("b")
    assert.match(await link(b, a), /b was away for so long .* deleted credentials.*prepare-join/)
    await until("a shows it", () => refusedAt(a)?.join() === "b")
    assert.notIncludeMembers(heldBy(a), ["user"])
    await prepare(b, false)
    b = await start("b")
    assert.strictEqual(await link(b, a), "")
    await until("b has the horizon", () => b.broker.clusteredNode?.guard?.horizon !== undefined)
  })
})

describe("the origin of a store", () => {
  const originOf = (...rows: ReadonlyArray<RecordRow>) => {
    const readRecords = (kind: string, after: string) =>
      Effect.succeed(rows.filter((row) => row.kind === kind && row.key > after))
    return Effect.runSync(provenanceAtStart({ readRecords }, defaultSettings))?.origin
  }
  const tombstoneOf = (kind: string): RecordRow => ({
    kind: "cluster_record",
    key: `${kind}\0gone`,
    value: Buffer.from("\0\0\0\0\0\0\0\x01\x01emqttd-1@127.0.0.1")
  })

  it("is the same as in release 0.3.0", () => {
    const rows = [...recordKinds.map(sampleOf), tombstoneOf("ban"), tombstoneOf("user")]
    assert.strictEqual(originOf(...rows), "1-79275d80")
    assert.strictEqual(originOf(...rows.filter(({ kind }) => kind !== "settings_revision")), "984e2bf3efd54ca6")
  })

  it("exists if the store has only a tombstone that would delete a record of the cluster", () => {
    assert.isString(originOf(tombstoneOf("ban")))
    assert.isUndefined(originOf(tombstoneOf("login")))
  })
})
