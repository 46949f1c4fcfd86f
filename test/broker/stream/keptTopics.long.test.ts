// The topic tree has the topics that streams hold, with their last values, and forgets those that have left them.
import { afterAll, afterEach, assert, describe, it, vi } from "@effect/vitest"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import type { Settings, StreamSettings } from "../../../src/config/Settings.ts"
import type { Branches, TopicValues } from "../../../src/manage/topicTree/api.ts"
import { SegmentReader } from "../../../src/broker/stream/log/SegmentReader.ts"
import { BrokerCluster, type ClusteredBroker } from "../../cluster/BrokerCluster.ts"
import { eventually } from "../../support/eventually.ts"
import { basic, startHttpBroker } from "../../support/httpBroker.ts"
import { publishAll, publishInside, withStream } from "./reading.ts"

describe("the topics of streams", () => {
  let cluster: BrokerCluster
  const [folder, key] = [mkdtempSync(join(tmpdir(), "emqttd-keys-")), `test:${crypto.randomUUID()}`]
  const keysFile = join(folder, "keys")
  writeFileSync(keysFile, key, { mode: 0o600 })
  afterAll(() => rmSync(folder, { recursive: true }))
  afterEach(() => {
    vi.restoreAllMocks()
    return cluster.stop()
  })

  const start = (own: Partial<StreamSettings> = {}, topicTreeMemory = 2 ** 26) =>
    cluster = new BrokerCluster((settings: Settings) => {
      const { streams } = withStream(own)(settings)
      const both = streams.flatMap((one) => [one, { ...one, name: "second", filters: ["t/both"] }])
      return {
        ...settings,
        streams: both,
        http: { ...settings.http, enabled: true, port: 0, keysFile, topicTreeMemory }
      }
    })
  const restart = async (name: string) => {
    await cluster.kill(name)
    return (await cluster.start(name))[0]
  }
  const ask = ({ broker }: ClusteredBroker, path: string, method = "GET") =>
    fetch(`http://127.0.0.1:${broker.httpAddresses[0]?.port}/api/v1/${path}`, { method, headers: basic(key) })
  const tree = async (node: ClusteredBroker, query: string): Promise<Branches> => {
    for (;;) {
      const found: Branches = await (await ask(node, `topics/tree?${query}`)).json()
      if (found.streams_unread === undefined && !found.missing?.length) return found
    }
  }
  const logOf = ({ broker }: ClusteredBroker) => broker.services.streams.find("s")?.ownLog()
  const previews = ({ branches }: Branches) => Object.fromEntries(branches.map((one) => [one.topic, one.preview]))

  it("are in the tree and the search of every node after a restart, with the last value and its time", async () => {
    const [a, b] = await start().start("a", "b")
    const long = "x".repeat(70_000)
    await publishAll(await a.connect(5), "t/cellar", ["on a"])
    const [sensor, before] = [await b.connect(5), Date.now()]
    await publishAll(sensor, "t/long", [long])
    await publishAll(sensor, "t/cellar", ["first", long, "second", "last"])
    await publishAll(sensor, "t/empty", [""])
    const after = Date.now()
    await restart("b")
    const node = await restart("a")
    const level = await tree(node, "parent=t")
    assert.deepStrictEqual(previews(level), { "t/cellar": "last", "t/empty": "", "t/long": `${long.slice(0, 80)}…` })
    for (const { last_at } of level.branches) {
      assert.isTrue(Number(last_at) > before - 300 && Number(last_at) < after + 300)
    }
    for (const search of ["cell", "%2B/cellar"]) {
      assert.hasAllKeys(previews(await tree(node, `search=${search}`)), ["t/cellar"])
    }
    const valuesOf = async (topic: string): Promise<TopicValues> =>
      (await ask(node, `topics/values?topic=${topic}`)).json()
    assert.deepStrictEqual((await valuesOf("t/cellar")).values.map(({ payload }) => atob(payload)), ["last"])
    const [value] = (await valuesOf("t/long")).values
    assert.deepInclude(value, { payload: btoa(long.slice(0, 4096)), payload_bytes: long.length, qos: 1, stream: "s" })
    assert.strictEqual(await (await ask(node, `topics/payload?topic=t/long&id=${value?.id}`)).text(), long)
  })

  it("leave the tree with the last stream that holds them", async () => {
    const [first] = await start({ maxAgeMillis: 3_600_000 }).start("a")
    for (const topic of ["t/one/deep", "t/both"]) await publishAll(await first.connect(5), topic, ["1"])
    const node = await restart("a")
    assert.deepStrictEqual(previews(await tree(node, "parent=t")), { "t/both": "1", "t/one": null })
    await ask(node, "streams/s/messages", "DELETE")
    assert.deepStrictEqual(previews(await tree(node, "parent=t")), { "t/both": "1" })
    const { parts } = node.broker.services.streams
    vi.spyOn(parts.downtimes, "now").mockReturnValue(parts.steadyNow() + 3_601_000)
    assert.notProperty(previews(await tree(node, "")), "t")
  })

  it("are read ahead if there are many messages, and the newest stay within the memory", async () => {
    const [first] = await start({}, 100_000).start("a")
    for (let n = 0; n < 1_000; n++) publishInside(first.broker, `t/${n}`, new Uint8Array(18_000))
    await publishAll(await first.connect(5), "t/newest", ["1"])
    const node = await restart("a")
    await eventually("the tree is begun", () => node.broker.services.streams.topics.root?.child("t") !== undefined)
    const { left_out, total } = await tree(node, "parent=t")
    assert.isTrue(total > 100 && total < 500)
    assert.strictEqual(total + left_out, 1_001)
    assert.hasAllKeys(previews(await tree(node, "search=newest")), ["t/newest"])
    assert.isUndefined(logOf(node)?.index, "a full tree does not know all topics")
  })

  it("are found after a restart in the few blocks that the index names, and in the messages after it", async () => {
    const [first] = await start().start("a")
    const client = await first.connect(5)
    await publishAll(client, "t/silent", ["old", "last"])
    await publishAll(client, "t/later", ["old"])
    // The tree takes these from the head, and does not read their segment.
    await tree(first, "")
    logOf(first)?.seal()
    for (let n = 0; n < 1_200; n++) {
      publishInside(first.broker, n === 600 ? "t/middle" : "t/busy", Buffer.alloc(18_000, `${n} `))
    }
    await publishAll(client, "t/head", ["1"])
    await tree(first, "")
    await publishAll(client, "t/later", ["new"])
    const expected = previews(await tree(first, "parent=t"))
    assert.deepInclude(expected, { "t/silent": "last", "t/later": "new", "t/middle": `${"600 ".repeat(20)}…` })

    const read = vi.spyOn(SegmentReader.prototype, "read")
    const node = await restart("a")
    assert.deepStrictEqual(previews(await tree(node, "parent=t")), expected)
    assert.isBelow(read.mock.calls.reduce((sum, [, , , count]) => sum + count, 0), 300)

    await ask(node, "streams/s/messages", "DELETE")
    assert.deepStrictEqual(previews(await tree(await restart("a"), "parent=t")), {})
  })
})

it("shows a viewer the topics of a stream without their payloads", async () => {
  const broker = await startHttpBroker(withStream())
  try {
    await publishAll(await broker.connect(5, { username: "ann", password: Buffer.from("secret") }), "t/a", ["1"])
    const get = (path: string, headers: HeadersInit) => fetch(`${broker.url}/api/v1/topics/${path}`, { headers })
    const row = async (headers: HeadersInit) => (await (await get("tree?parent=t", headers)).json()).branches[0]
    await eventually("the value is there", async () => (await row(broker.as.administrator)).preview === "1")
    assert.deepInclude(await row(broker.as.viewer), { topic: "t/a", preview: null })
    assert.strictEqual((await get("values?topic=t/a", broker.as.viewer)).status, 403)
  } finally {
    await broker.stop()
  }
})
