// `emqttd ctl queues kept`, `resume` and `discard`, on a node with two workers that each have a part of the backlog.
import { expect, it, onTestFinished } from "vitest"
import type { KeptQueueList } from "../../src/manage/queues/api.ts"
import { WorkerNode } from "../cli/WorkerNode.ts"
import { eventually } from "../support/eventually.ts"
import { startInnerBroker } from "../support/innerBroker.ts"

const start = async () => {
  const node = await WorkerNode.start()
  onTestFinished(() => node.close())
  const ctl = async (...args: ReadonlyArray<string>) => {
    const { code, stderr, stdout } = await node.ctl(...args)
    expect(code, stderr).toBe(0)
    return stdout
  }
  const kept = async (): Promise<KeptQueueList["queues"]> => JSON.parse(await ctl("queues", "kept", "--json")).queues
  return { node, ctl, kept, clients: await node.spread() }
}

const rule = ['message_rules.r.sql=SELECT payload FROM "t"', "message_rules.r.template=${payload}"]

it.each(["resume", "discard"])("an operator can %s the backlog of a removed message rule", async (choice) => {
  const { clients, ctl, kept, node } = await start()
  await ctl(
    "config",
    "set",
    ...rule,
    "message_rules.r.sink=s",
    "sinks.s.type=file",
    "sinks.s.path=out",
    "sinks.s.batch_time=1m"
  )
  for (const client of clients) await client.publish("t", "old", { qos: 1 })
  await ctl("config", "unset", "message_rules.r")
  await eventually("all workers keep their results", async () => (await kept())[0]?.messages === clients.length)
  expect((await node.ctl("queues", "resume", "rule:r")).stderr).toContain("Add it first")
  await ctl("config", "set", ...rule, "message_rules.r.sink=s")
  expect(await kept()).toEqual([])
  expect(JSON.parse(await ctl("message-rules", "show", "r", "--json")).stored).toBe(clients.length)
  await ctl("config", "unset", "message_rules.r")
  const door = await node.connect("door")
  await door.subscribe("door", 0)
  await ctl("config", "set", ...rule, "message_rules.r.publish_topic=door")
  const next = async () => String((await door.receive("publish")).payload)
  for (const client of clients) await client.publish("t", "new", { qos: 1 })
  for (const _ of clients) expect(await next()).toBe("new")
  expect(await kept()).toMatchObject([{ name: "rule:r", messages: clients.length, can_resume: true }])
  const said = await ctl("queues", choice, "rule:r")
  if (choice === "discard") expect(said).toContain(`deleted messages: ${clients.length}`)
  else for (const _ of clients) expect(await next()).toBe("old")
  expect(await kept()).toEqual([])
  expect((await node.ctl("queues", choice, "rule:r")).stderr).toContain("there is no kept queue")
})

it("an operator can resume the queue of a removed bridge", async () => {
  const { clients, ctl, kept } = await start()
  const remote = await startInnerBroker()
  onTestFinished(() => remote.stop())
  const reader = await remote.connect(5)
  await reader.subscribe("#", 0)
  const bridge = (prefix: string) => [
    `bridges.b.addresses=mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}`,
    `bridges.b.topics=[{"filter": "t", "remote_prefix": "${prefix}"}]`
  ]
  await ctl("config", "set", ...bridge("old/"), "bridges.b.start=manual")
  const hasAll = async () => JSON.parse(await ctl("bridges", "show", "b", "--json")).queued_messages === clients.length
  for (const client of clients) await client.publish("t", "old", { qos: 1 })
  await eventually("the bridge has all messages", hasAll)
  await ctl("config", "unset", "bridges.b")
  await eventually("the queue is kept", async () => (await kept())[0]?.messages === clients.length)
  await ctl("config", "set", ...bridge("new/"))
  await eventually("it is connected", async () => (await ctl("bridges", "show", "b", "--json")).includes(`"connected"`))
  await clients[0]?.publish("t", "new", { qos: 1 })
  expect(String((await reader.receive("publish")).payload)).toBe("new")
  await ctl("queues", "resume", "bridge:b")
  for (const _ of clients) {
    expect(await reader.receive("publish")).toMatchObject({ topic: "new/t", payload: Buffer.from("old") })
  }
  expect(await kept()).toEqual([])
})
