// A session with a denied subscription moves to another node with all its messages.
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { publishMany } from "../product/state/publishMany.ts"
import { range, take } from "../support/groupMembers.ts"
import { BrokerCluster, until } from "./BrokerCluster.ts"

it.each(["t", "$share/g/t"])(
  "the withheld messages of %s arrive on the next node when the denial ends",
  async (filter) => {
    const directory = mkdtempSync(join(tmpdir(), "emqttd-withheld-"))
    const path = join(directory, "rules")
    writeFileSync(path, "{allow, all}.\n")
    const cluster = new BrokerCluster((all) => ({
      ...all,
      authorization: { ...all.authorization, sources: [{ type: "acl_config", path }] }
    }))
    onTestFinished(async () => {
      await cluster.stop()
      rmSync(directory, { recursive: true })
    })
    const [a, b] = await cluster.start("a", "b")
    const setRules = async (text: string) => {
      writeFileSync(path, text)
      for (const { broker } of [a, b]) await Effect.runPromise(broker.reloadRules())
    }
    const first = await a.durable("s")
    await first.subscribe(filter, 1)
    await first.disconnect()
    await until("it is away", () => a.broker.sessions.get("s")?.connected === false)
    const publisher = await a.connect(5)
    const payloads = range(1, 400)
    for (let at = 0; at < payloads.length; at += 50) await publishMany(publisher, "t", payloads.slice(at, at + 50))
    await setRules(`{deny, all, subscribe, ["t"]}.\n{allow, all}.\n`)
    const withheldOn = ({ broker: { services, sessions } }: typeof a) =>
      (sessions.get("s")?.lazyOutgoing?.withheldCount ?? 0) + (services.groups.get(filter)?.withheld ?? 0)
    await a.durable("s")
    await until("a withholds all", () => withheldOn(a) === 400)
    const moved = await b.durable("s")
    expect(moved.connack.sessionPresent).toBe(true)
    await until("b withholds all", () => withheldOn(b) === 400)
    await moved.expectNothing()
    await setRules("{allow, all}.\n")
    expect(await take(moved, 400)).toEqual(payloads)
  }
)
