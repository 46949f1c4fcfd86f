// The results that wait while the settings of their message rule change.
import { Effect, Redacted } from "effect"
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import { MessageRulesService } from "../../../src/features/messageRules/MessageRulesService.ts"
import {
  messageRuleDefaults,
  type MessageRuleSettings
} from "../../../src/features/messageRules/settings/messageRules.ts"
import type { SinkSettings } from "../../../src/features/messageRules/settings/sinks.ts"
import { listKept } from "../../../src/manage/queues/keptQueues.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"
import { withService } from "./withService.ts"

type Rule = Partial<MessageRuleSettings>
type Sink = Partial<SinkSettings>

/** A broker with the rule "r", and a web service that takes results except under /down. */
class Scene {
  readonly at = new DurableBroker((settings) => ({ ...settings, ...this.tables }))
  private tables = { message_rules: new Array<MessageRuleSettings>(), sinks: new Array<SinkSettings>() }
  private readonly origin: string
  private readonly seen: ReadonlyArray<{ url: string | undefined; body: string }>

  constructor(origin: string, seen: Scene["seen"]) {
    this.origin = origin
    this.seen = seen
    onTestFinished(() => this.at.stop())
  }

  /** Without a rule, it is removed. */
  async set(rule: Rule | undefined, sink: Sink = {}, how: "reload" | "restart" = "reload"): Promise<void> {
    const sql = `SELECT payload.t AS temp FROM "t"`
    const own = { ...messageRuleDefaults, name: "r", sink: "s", sql, template: "${temp}", ...rule }
    const url = sink.type === "file" ? "" : this.origin + (sink.url ?? "/up")
    this.tables = {
      message_rules: rule === undefined ? [] : [own],
      sinks: [{ ...sinkDefaults, name: "s", type: "http", batchMillis: 5, retryMaxMillis: 100, ...sink, url }]
    }
    if (this.at.broker === undefined) await this.at.start()
    else if (how === "restart") await this.at.restart()
    else await Effect.runPromise(this.at.broker.reload({ ...this.at.broker.currentSettings, ...this.tables }))
  }

  async publish(...values: ReadonlyArray<number>): Promise<void> {
    const client = await this.at.connect(5, { clientId: "sensor" })
    for (const t of values) await client.publish("t", JSON.stringify({ t, h: 100 + t, room: "hall" }), { qos: 1 })
  }

  get rules() {
    return this.at.broker.extensions.get(MessageRulesService)
  }

  get kept() {
    return listKept(this.at.broker)
  }

  get written(): ReadonlyArray<string> {
    return this.seen.filter(({ url }) => !isDown(url)).map(({ body, url }) => `${url} ${body}`)
  }

  async drained(): Promise<ReadonlyArray<string>> {
    await eventually("no result waits", () => this.rules?.list()[0]?.stored === 0)
    return this.written
  }
}

const isDown = (url = "") => url.startsWith("/down")
const down = { url: "/down" }

const inScene = (run: (scene: Scene) => Promise<void>) =>
  withService(
    ({ url }, response) => void response.writeHead(isDown(url) ? 503 : 200).end(),
    (origin, seen) => run(new Scene(origin, seen))
  )

const select = (fields: string) => `SELECT ${fields} FROM "t"`

describe.each(["reload", "restart"] as const)("after a %s, a waiting result", (how) => {
  it.each<[string, Rule, Sink, ReadonlyArray<string>]>([
    ["gets the new name of a field", { sql: select("payload.t AS c"), template: "c=${c}" }, {}, ["/up c=1", "/up c=2"]],
    ["gets a corrected template", { template: "t=${temp}" }, {}, ["/up t=1", "/up t=2"]],
    [
      "keeps its template if the new one reads a new field",
      { sql: select("payload.t AS temp, payload.h AS h"), template: "${temp} ${h}" },
      {},
      ["/up 1", "/up 2 102"]
    ],
    [
      "keeps its template if a field has another meaning",
      { sql: select("payload.h AS temp"), template: "humidity ${temp}" },
      {},
      ["/up 1", "/up humidity 102"]
    ],
    ["keeps its template if only the template renames a field", { template: "c=${c}" }, {}, ["/up 1", "/up c="]],
    [
      "fills a renamed field into the URL",
      { sql: select("payload.t AS c"), template: "${c}" },
      { url: "/up/${c}" },
      ["/up/1 1", "/up/2 2"]
    ]
  ])("%s, and reaches the corrected URL", (_, rule, sink, expected) =>
    inScene(async (scene) => {
      await scene.set({}, down)
      await scene.publish(1)
      await scene.set(rule, sink, how)
      await scene.publish(2)
      expect(await scene.drained()).toEqual(expected)
    }))
})

it("a waiting result keeps the path of its URL if the new one reads a new field", () =>
  inScene(async (scene) => {
    await scene.set({}, { batchMillis: 60_000 })
    await scene.publish(1)
    await scene.set({ sql: select("payload.t AS temp, payload.room AS room") }, { url: "/up/${room}" })
    await scene.publish(2)
    expect(await scene.drained()).toEqual(["/up 1", "/up/hall 2"])
  }))

it("a result that fits no template becomes a dead letter, or waits if they are full, and is not counted as written", () =>
  inScene(async (scene) => {
    await scene.set({}, { ...down, headers: [Redacted.make("X-Secret-Temp: ${temp}")] })
    await scene.publish(1, 2)
    const sql = select("payload.t AS temp, payload.room AS room")
    const headers = [Redacted.make("X-Room: ${room}")]
    await scene.set({ sql, setAsideMessages: 1 }, { headers })
    await eventually("the rule waits", () => /no room/.test(scene.rules?.list()[0]?.reason ?? ""))
    await scene.set({ sql }, { headers })
    await scene.publish(3)
    expect(await scene.drained()).toEqual(["/up 3"])
    expect(scene.rules?.list()[0]).toMatchObject({ written: 1, deadLetters: 2, dropped: {} })
    await scene.set({ sql })
    scene.rules?.retry("r")
    await eventually("they are written", () => scene.written.length === 3)
    expect(scene.written).toEqual(["/up 3", "/up 1", "/up 2"])
  }))

it("a waiting result fills a renamed field into its topic", () =>
  inScene(async (scene) => {
    await scene.set({ publishTopic: "old/${temp}" }, down)
    await scene.publish(1)
    await scene.set({ enabled: false, sink: "", publishTopic: "old/${temp}" })
    const reader = await scene.at.connect(5)
    await reader.subscribe("+/+", 1)
    await scene.set({ sink: "", sql: select("payload.t AS c"), template: "${c}", publishTopic: "new/${c}" })
    expect(await reader.receive("publish")).toMatchObject({ topic: "new/1", payload: Buffer.from("1") })
  }))

it("other columns begin a new CSV file", () =>
  inScene(async (scene) => {
    const csv = { type: "file", format: "csv", path: "t.csv" } as const
    await scene.set({ template: "" }, { ...csv, path: "." })
    await scene.publish(1)
    await scene.set({ template: "", sql: select("payload.t AS c") }, { ...csv, path: "." })
    await scene.publish(2)
    await scene.set({ template: "", sql: select("payload.t AS c") }, csv)
    await scene.drained()
    const { dataDir } = scene.at.broker.currentSettings.node
    const files = readdirSync(dataDir).filter((name) => name.startsWith("t.csv")).sort()
    expect(files.map((name) => readFileSync(join(dataDir, name), "utf8"))).toEqual(["c\n2\n", "temp\n1\n"])
  }))

it.each([true, false])(
  "a disabled rule with keep = %s sends nothing, and keeps its results",
  (keep) =>
    inScene(async (scene) => {
      await scene.set({ keep }, down)
      await scene.publish(1, 2)
      await scene.set({ keep, enabled: false }, { url: "/disabled", batchMillis: 0 })
      if (keep) await scene.at.restart()
      await scene.publish(3, 3, 3, 3, 3)
      expect(scene.rules?.list()[0]).toMatchObject({ state: "disabled", stored: 2 })
      await scene.set({ keep: true })
      expect(await scene.drained()).toEqual(["/up 1", "/up 2"])
    })
)

describe.each(["reload", "restart"] as const)("after a %s without its rule, a backlog", (how) => {
  const removed = async (scene: Scene) => {
    await scene.set({}, { batchMillis: 60_000 })
    await scene.publish(1, 2)
    await scene.set(undefined, {}, how)
    await eventually("the queue is kept", () => scene.kept.length === 1)
    expect(scene.kept).toMatchObject([{ name: "rule:r", target: "sink s", messages: 2, can_resume: false }])
    await scene.set({}, { url: "/door" }, how)
    await scene.publish(3)
    expect(await scene.drained()).toEqual(["/door 3"])
    await scene.at.restart()
    expect(scene.kept).toMatchObject([{ name: "rule:r", messages: 2, can_resume: true }])
  }

  it("does not reach another target, and resumes when its own target is back", () =>
    inScene(async (scene) => {
      await removed(scene)
      await scene.set(undefined, {}, how)
      await scene.set({}, {}, how)
      expect(await scene.drained()).toEqual(["/door 3", "/up 1", "/up 2"])
      expect(scene.kept).toEqual([])
    }))

  it("reaches another target when it is resumed", () =>
    inScene(async (scene) => {
      await removed(scene)
      scene.at.broker.sessions.kept.resume("rule:r", "")
      expect(await scene.drained()).toEqual(["/door 3", "/door 1", "/door 2"])
    }))
})
