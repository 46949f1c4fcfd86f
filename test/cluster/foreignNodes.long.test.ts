// Nodes that got settings or users outside the cluster which they join.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { mkdirSync, readdirSync, readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { provenanceAtStart } from "../../src/app/cluster/readOwnData.ts"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { importNode } from "../../src/cli/store/jobs.ts"
import { prepareJoin } from "../../src/cli/store/prepareJoin.ts"
import { Refusal } from "../../src/cluster/links/handshake.ts"
import { areForeign, type Standing, standingOf } from "../../src/cluster/membership/Provenance.ts"
import { readUpload } from "../../src/access/uploads/Upload.ts"
import { makeCa } from "../../src/broker/listener/certificates/makeCertificate.ts"
import { accountStem, acmeAccount, readRenewed } from "../../src/broker/listener/renewedCertificates.ts"
import { workerSettings } from "../../src/config/workerSettings.ts"
import { storedMemberRecord } from "../../src/store/workers/storedMember.ts"
import { get, patch } from "../manage/config/calls.ts"
import { adminCall } from "../support/adminCall.ts"
import { fromToml } from "../support/fromToml.ts"
import { releaseOnly } from "../support/releaseCheck.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"

describe("two nodes are foreign to each other", () => {
  const node = (fields: Partial<Standing>): Standing => ({
    origin: "",
    marks: [],
    hasData: true,
    family: [],
    ...fields
  })
  const member = node({ marks: ["ours"] })
  const founder = node({ origin: "first", marks: ["ours"] })
  const trial = node({ origin: "trial" })
  const earlier = standingOf("")
  const table: ReadonlyArray<readonly [string, Standing, Standing, boolean]> = [
    ["a trial and a member", trial, member, true],
    ["a trial and an empty member", trial, { ...member, hasData: false }, false],
    ["a trial and a member that waits for the founder's data", trial, { ...founder, hasData: false }, true],
    ["two nodes after init", trial, node({ origin: "first" }), true],
    ["two founders", founder, { ...founder, origin: "second" }, true],
    ["the founder's early backup and its cluster", node({ origin: "first" }), founder, false],
    ["a founder and a pod that has served alone", founder, member, false],
    ["a member that has missed a new secret", member, node({ marks: ["ours", "new"] }), false],
    ["a member of another cluster", member, node({ marks: ["theirs"] }), true],
    ["a member and an earlier release", founder, earlier, false],
    ["a trial and an earlier release", trial, earlier, true],
    ["a merge on purpose", trial, node({ accepts: "all" }), false],
    ["workers of one node", { ...trial, family: ["n"] }, node({ family: ["n"] }), false]
  ]
  for (const [title, one, other, expected] of table) {
    it(`${title}: ${expected}`, () =>
      assert.deepStrictEqual([areForeign(one, other), areForeign(other, one)], [expected, expected]))
  }
})

describe("the store of an earlier release was in a cluster", () => {
  const table: ReadonlyArray<readonly [name: string, worker: number, stored: ReadonlyArray<string>, boolean]> = [
    ["n@h", 0, [], false],
    ["n@h", 0, ["n@h"], true],
    ["n-1@h", 0, ["n-1@h", "n-2@h"], true],
    ["n-1@h", 1, ["n-1@h", "n-2@h"], false],
    ["n-1@h", 1, ["n-1@h", "n-2@h", "n-1@other"], true],
    ["emqttd@10.0.0.1", 0, ["emqttd-1@127.0.0.1", "emqttd-2@127.0.0.1"], false]
  ]
  for (const [name, worker, stored, expected] of table) {
    it(`${name} as worker ${worker}, with the names [${stored}]: ${expected}`, () => {
      const value = Buffer.alloc(1)
      const rows = [
        { kind: "user", key: "ann", value },
        ...stored.map((key, at) =>
          at === 0 ? storedMemberRecord({ name: key, epoch: 1, since: 0 }) : { kind: "cluster_member", key, value }
        )
      ]
      const readRecords = (kind: string, after: string) =>
        Effect.succeed(rows.filter((row) => row.kind === kind && after === ""))
      const settings = { ...defaultSettings, node: { ...defaultSettings.node, name, worker } }
      const found = Effect.runSync(provenanceAtStart({ readRecords }, settings))
      assert.deepStrictEqual([found?.accepts === "members", found?.origin === ""], [expected, expected])
    })
  }
})

describe("a join", () => {
  let cluster: BrokerCluster
  /** The flags of the next start in a cluster. */
  let flags: Record<string, string> | undefined
  beforeEach(() => {
    cluster = new BrokerCluster((settings) => {
      const loaded = fromToml("", {
        "node.name": settings.node.name,
        "http.enabled": "false",
        ...flags && { "cluster.listen": settings.cluster.listen, "cluster.max_backoff": "200ms", ...flags }
      })(settings)
      return { ...loaded, settings: workerSettings(loaded.settings) }
    })
  })
  afterEach(() => cluster.stop())

  const stop = async (name: string) => {
    await cluster.nodes.get(name)?.end()
    cluster.nodes.delete(name)
  }
  const start = async (name: string, how: "alone" | Record<string, string> = {}) => {
    await stop(name)
    flags = how === "alone" ? undefined : how
    return cluster.startOne(name)
  }
  const post = async (node: ClusteredBroker, path: string, body: unknown) => {
    const response = await adminCall(node, "POST", `/api/v1/${path}`, body)
    assert.isBelow(response.status, 300, JSON.stringify(response.body))
    return response.body
  }
  const withRate = async (node: ClusteredBroker, rate: number) => {
    assert.strictEqual((await patch(node, { set: { "limits.message_rate": rate } })).status, 200)
    return node
  }
  const startForeign = async (name: string, rate: number) => {
    await withRate(await start(name, "alone"), rate)
    return start(name)
  }
  /** Returns the error, or "" if the link is up. */
  const link = async (from: ClusteredBroker, { broker }: ClusteredBroker): Promise<string> =>
    (await adminCall(from, "POST", "/api/v1/cluster/join", { address: broker.currentSettings.cluster.listen }))
      .body.message ?? ""
  const rateOf = ({ broker }: ClusteredBroker) => broker.currentSettings.limits.messageRate
  const refusedAt = ({ broker }: ClusteredBroker) => broker.clusteredNode?.guard?.refusals.map(({ node }) => node) ?? []
  const prepare = async (
    { broker, folder, name }: ClusteredBroker,
    merge: boolean,
    archive = join(folder, "archive")
  ) => {
    await stop(name)
    return Effect.runPromise(prepareJoin(broker.services.settings, { merge, dryRun: false }, archive, () => {}))
  }
  const addKey = (node: ClusteredBroker, name: string, role = "viewer") => post(node, "keys", { name, role })
  const keysOf = ({ broker }: ClusteredBroker) =>
    [...broker.builtIn.keys.all()].map(({ name, role }) => `${name} ${role}`).sort().join()

  it("with a merge removes no tenant of the cluster", async () => {
    const [a, trial] = [await start("a@t"), await start("f@t", "alone")]
    for (const name of ["acme", "beta"]) {
      await post(a, "tenants/", { name })
      await post(a, "users/generate", { names: ["dev"], tenant: name })
    }
    for (const name of ["acme", "beta", "own"]) {
      await post(trial, "tenants/", { name })
      await adminCall(trial, "DELETE", `/api/v1/tenants/${name}?confirm=${name}@1`)
      if (name !== "acme") await post(trial, "tenants/", { name })
    }
    await prepare(trial, true)
    const f = await start("f@t")
    assert.strictEqual(await link(f, a), "")
    const tenantsOf = ({ broker }: ClusteredBroker) =>
      ["acme", "beta", "own"].map((name) => broker.builtIn.tenants.keyOf(name)).join()
    await until("they agree", () => tenantsOf(a) === tenantsOf(f))
    assert.strictEqual(tenantsOf(a), "acme@1,beta@1,own@2")
    await until("both have the users", () => [a, f].every(({ broker }) => broker.builtIn.users.size === 2))
    assert.isFalse(f.broker.builtIn.removals.hasTenants)
  })

  it("keeps the sessions of a user whose name the cluster has removed before", async () => {
    const [a, trial] = [await start("a@t"), await start("f@t", "alone")]
    const durable = { clientId: "own", clean: false, properties: { sessionExpiryInterval: 1_000 } }
    await patch(trial, { set: { "authentication.links": ["users"] } })
    await post(trial, "users/", { name: "own", password: "secret" })
    await (await trial.connect(5, { ...durable, username: "own", password: Buffer.from("secret") })).disconnect()
    await adminCall(a, "DELETE", "/api/v1/user-removal?name=own&confirm=own")
    await prepare(trial, true)
    await start("f@t")
    const f = await start("f@t")
    assert.strictEqual(await link(f, a), "")
    const { builtIn: { removals }, sessions } = f.broker
    await until("f has the marker", () => removals.users.size === 1 && removals.unfinished.length === 0)
    assert.strictEqual(sessions.ofClient("own")?.userName, "own")
  })

  it("is refused in both directions, and works after the archive, which keeps sessions and can be imported", async () => {
    const a = await withRate(await start("a@t"), 100)
    await addKey(a, "ours")
    let f = await startForeign("f@t", 200)
    await addKey(f, "ours")
    await adminCall(f, "DELETE", "/api/v1/keys/ours")
    await addKey(f, "theirs")
    await post(f, "accounts", { name: "stranger", password: "12345678" })
    await post(f, "certificates", { hosts: ["f"] })
    await f.durable("meter")
    for (const [from, to] of [[f, a], [a, f]] as const) {
      assert.match(await link(from, to), /f@t has settings.* from outside this cluster.*emqttd store prepare-join/)
      await until("the other side knows", () => refusedAt(to).includes(from.name))
      assert.include(JSON.stringify(await get(to, "attention")), "prepare-join")
      assert.strictEqual((await get(to, "cluster")).refused[0].node, from.name)
    }
    f.broker.clusteredNode?.guard?.found()
    assert.include(await link(f, a), "foreign node")
    assert.strictEqual(a.broker.counters.cluster_links_opened_total, 0)

    assert.include(
      await prepare(f, false, join(f.folder, "missing", "archive")).catch((error) => error.message),
      "cannot write"
    )
    assert.includeMembers(await prepare(f, false), [
      "  limits.message_rate = 200",
      "  API keys: theirs",
      "  accounts: stranger"
    ])
    assert.notInclude(readdirSync(join(f.folder, "files")).join(), "authority")
    f = await start("f@t")
    assert.strictEqual(await link(f, a), "")
    await until("it has the cluster's data", () => rateOf(f) === 100 && keysOf(f) === "ours viewer")
    assert.deepStrictEqual([rateOf(a), keysOf(a), refusedAt(a)], [100, "ours viewer", []])
    assert.deepStrictEqual([f.broker.builtIn.uploads.all(), f.broker.sessions.clientCount], [[], 1])

    const archive = join(f.folder, "archive")
    if (process.platform !== "win32") assert.strictEqual(statSync(archive).mode & 0o77, 0)
    const dataDir = join(f.folder, "restored")
    const settings = { ...defaultSettings, node: { ...defaultSettings.node, dataDir } }
    await Effect.runPromise(importNode(settings, readFileSync(archive, "utf8").trim().split("\n"), () => {}))
    const restored = await start("r@t", { "node.data_dir": dataDir })
    assert.deepStrictEqual([rateOf(restored), keysOf(restored)], [200, "theirs viewer"])
    assert.include(readdirSync(join(dataDir, "files")).join(), "authority")
  })

  it.for([false, true])("does not displace the cluster's ACME account, with a merge: %s", async (merge) => {
    const { acme } = defaultSettings
    const [theirs, ours] = [0, 1].map(() =>
      Result.getOrThrow(readUpload(accountStem(acme), Buffer.from(makeCa(Date.now()).key)))
    ).toSorted((one, other) => one.name < other.name ? -1 : 1)
    let f = await start("f@t", "alone")
    await post(f, "files", { name: accountStem(acme), content: theirs?.text })
    await prepare(f, merge)
    f = await start("f@t")
    for (const kept of [f.broker.builtIn.uploads.all(), readRenewed(join(f.folder, "files"))]) {
      assert.strictEqual(acmeAccount(kept, acme)?.text, merge ? theirs?.text : undefined)
      assert.strictEqual(acmeAccount([...kept, ours!], acme), ours)
    }
  })

  it("on purpose adds what the cluster lacks, and loses each conflict", async () => {
    const fill = async (name: string, rate: number, role: string) => {
      const node = await withRate(await start(name, "alone"), rate)
      await addKey(node, "both", role)
      await post(node, "rules", { rule: { effect: "allow", topics: [name] } })
      return node
    }
    let f = await fill("f@t", 200, "administrator")
    await patch(f, { set: { "limits.byte_rate": 9000 } })
    await addKey(f, "theirs")
    await prepare(f, true)
    await fill("a@t", 100, "viewer")
    const a = await start("a@t")
    f = await start("f@t")
    assert.strictEqual(await link(f, a), "")
    for (const node of [a, f]) {
      const { broker, broker: { builtIn: { rules } } } = node
      await until("merged settings", () => rateOf(node) === 100 && broker.currentSettings.limits.byteRate === 9000)
      await until("merged records", () => keysOf(node) === "both viewer,theirs viewer" && rules.list.length === 2)
      assert.deepStrictEqual(rules.list.map(({ table }) => table["topics"]), [["a@t"], ["f@t"]])
    }
    assert.include(await link(await startForeign("g@t", 300), f), "g@t has settings")
  })

  for (const count of [1, 2]) {
    it(`through ${count} empty nodes does not mix two founders that arrive together`, async () => {
      const [a, b] = [await startForeign("a@t", 100), await startForeign("b@t", 200)]
      const one = await start("e@t")
      const other = count === 1 ? one : await start("f@t")
      if (other !== one) {
        assert.strictEqual(await link(one, other), "")
        await cluster.part(a.name, other.name)
        await cluster.part(b.name, one.name)
      }
      // Each of two empty nodes accepts its founder before it hears of the other one.
      const between = [one, other].flatMap(({ broker }) => [...broker.clusteredNode?.links.links.values() ?? []])
      for (const held of between) held.flush = () => {}
      const errors = await Promise.all([link(one, a), link(other, b)])
      assert.lengthOf(errors.filter((error) => error === ""), count, errors.join())
      for (const held of between) Reflect.deleteProperty(held, "flush")
      await until("a refusal", () => [one, other].flatMap(refusedAt).length > 0 && rateOf(one) * rateOf(other) > 0)
      await until("they have parted", () => one.broker.clusteredNode?.links.peers.has(other.name) === false)
      assert.include(await link(a, b), "foreign node")
      for (const node of [a, b, one, other]) assert.lengthOf(node.broker.nodeSettings.revisions.all, 1)
    })
  }

  it(
    "takes a pod that has served alone and a returning member, but no member of another cluster",
    releaseOnly,
    async () => {
      const [first, second, third] = ["1", "2", "3"].map((digit) => ({ "cluster.secret": digit.repeat(32) }))
      await withRate(await start("a@t", "alone"), 100)
      let a = await start("a@t", first)
      a.broker.clusteredNode?.guard?.found()
      const pod = await withRate(await start("p@t", first), 200)
      assert.strictEqual(await link(pod, a), "")
      await post(pod, "cluster/leave", { not_to: [] })
      await withRate(await start("p@t", "alone"), 300)
      a = await start("a@t", second)
      assert.strictEqual(await link(await start("p@t", second), a), "")

      await addKey(await start("x@t", third), "theirs")
      assert.include(await link(await start("x@t", second), a), "x@t has settings")
    }
  )

  it("is refused for each worker, also for a new one, until the stores of all are archived", releaseOnly, async () => {
    const a = await withRate(await start("a@t"), 100)
    const { folder } = await withRate(await start("w@t", "alone"), 200)
    await stop("w@t")
    mkdirSync(join(folder, "worker-2"))
    const ofNode = {
      "node.name": "w@t",
      "node.data_dir": folder,
      "node.workers": "2",
      "listeners.tcp.enabled": "false"
    }
    const startWorkers = (more: Record<string, string>) =>
      Promise.all(["2", "1"].map((worker) => start(`w-${worker}@t`, { ...ofNode, "node.worker": worker, ...more })))
    const inCluster = {
      "cluster.discovery_interval": "1s",
      "cluster.listen": `unix:${folder}/w`,
      "cluster.peers": a.broker.currentSettings.cluster.listen
    }
    await startWorkers({ "cluster.listen": "" })
    await startWorkers(inCluster)
    await until("both are refused", () => refusedAt(a).length === 2)

    for (const name of ["w-1@t", "w-2@t"]) await stop(name)
    const { settings } = fromToml("", ofNode)(defaultSettings)
    await Effect.runPromise(prepareJoin(settings, { merge: false, dryRun: false }, join(folder, "archive"), () => {}))
    const workers = await startWorkers(inCluster)
    await until("both have joined", () => refusedAt(a).length === 0 && workers.every((one) => rateOf(one) === 100))
    assert.lengthOf(a.broker.nodeSettings.revisions.all, 1)
  })

  it("ignores the advice of a node that has not proved the secret", async () => {
    const [a, b] = [await start("a@t"), await start("b@t")]
    const links = b.broker.clusteredNode?.links ?? assert.fail()
    links.authorize = (link) => {
      link.secret = "another secret"
      return Refusal.Foreign
    }
    await link(b, a)
    await until("it is refused", () => a.broker.counters.cluster_links_refused_total > 0)
    assert.deepStrictEqual(refusedAt(a), [])
  })
})
