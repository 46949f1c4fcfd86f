// Thousands of access rules cost the other clients nothing they notice: they are served while the rules are read.
import { afterAll, afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../support/innerBroker.ts"

const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-many-rules-"))
const file = path.join(directory, "rules")
afterAll(() => fs.rmSync(directory, { recursive: true, force: true }))

let inner: InnerBroker | undefined
afterEach(async () => {
  await inner?.stop()
  inner = undefined
})

type Format = "acl_config" | "mosquitto" | "toml"

const start = async (type: Format, text: string): Promise<InnerBroker> => {
  fs.writeFileSync(file, text)
  return inner = await startInnerBrokerWithoutStore((settings) => ({
    ...settings,
    authorization: { ...settings.authorization, sources: [{ type, path: file }] }
  }))
}

const many = (line: (n: number) => string) => Array.from({ length: 10_000 }, (_, n) => line(n)).join("\n")

/** The share of the work that one turn of the event loop did, in time of the processor: a busy machine does not count. */
const largestTurn = async (work: Promise<unknown>): Promise<number> => {
  let [isDone, total, longest, before] = [false, 0, 0, process.cpuUsage()]
  const ended = work.finally(() => isDone = true)
  while (!isDone) {
    await new Promise((resolve) => setImmediate(resolve))
    const { system, user } = process.cpuUsage(before)
    before = process.cpuUsage()
    total += user + system
    longest = Math.max(longest, user + system)
  }
  await ended
  return longest / total
}

/** A garbage collection can make one turn long. Work that is not cut into slices has a long turn in every attempt. */
const assertShortTurns = async (work: () => Promise<unknown>): Promise<void> => {
  let share = 1
  for (let attempt = 0; attempt < 10 && share >= 0.5; attempt++) share = await largestTurn(work())
  assert.isBelow(share, 0.5)
}

describe("with 10,000 access rules", () => {
  it.each<readonly [Format, string, string]>([
    ["acl_config", "{allow, all}.", many((n) => `{allow, all, pubsub, ["plant/${n}/#"]}.`)],
    ["mosquitto", "topic open", `topic open\n${many((n) => `topic readwrite plant/${n}/#`)}`],
    ["toml", `[[rules]]\neffect = "allow"`, many((n) => `[[rules]]\neffect = "allow"\ntopics = "plant/${n}/#"`)]
  ])("%s: other clients are served while the file is read again", async (type, before, after) => {
    const { broker, connect } = await start(type, before)
    const client = await connect(4)
    fs.writeFileSync(file, after)
    await assertShortTurns(() => Effect.runPromise(broker.reloadRules()))
    await client.subscribe("plant/9999/#")
  })

  it("other clients are served while the filters of a large SUBSCRIBE are checked", async () => {
    const { connect } = await start(
      "acl_config",
      `${many((n) => `{deny, all, subscribe, ["${n}/x/y"]}.`)}\n{allow, all}.`
    )
    const owner = await connect(4)
    const subscriptions = Array.from({ length: 100 }, (_, n) => ({ topic: `+/x/${n}`, qos: 0 as const }))
    await assertShortTurns(async () => {
      owner.send({ cmd: "subscribe", messageId: 1, subscriptions: [...subscriptions, { topic: "+/x/y", qos: 0 }] })
      assert.deepStrictEqual((await owner.receive("suback")).granted, [...subscriptions.map(() => 0), 0x80])
    })
  })
})
