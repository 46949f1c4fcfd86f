// The plugins of docs/examples do in a real broker what their first lines say.
import { assert, describe, it } from "@effect/vitest"
import { readFileSync } from "node:fs"
import { createServer } from "node:http"
import { join } from "node:path"
import { eventually } from "../../support/eventually.ts"
import { projectRoot } from "../../support/brokerCommand.ts"
import { withPlugins } from "./support.ts"

const exampleOf = (name: string) => ({
  files: { [`${name}.ts`]: readFileSync(join(projectRoot, "docs/examples/plugins", `${name}.ts`), "utf8") }
})

describe("the example", () => {
  it("drop-impossible.ts", () =>
    withPlugins(exampleOf("drop-impossible"), async (at) => {
      const client = await at.connect(5)
      await client.subscribe("#")
      const publisher = await at.connect(4)
      for (const value of ["-1", "20", "120", "x", "101"]) {
        await publisher.publish("sensors/a/humidity", value, { qos: 1 })
      }
      await client.receive("publish", { payload: "20" })
      await client.receive("publish", { payload: "100" })
      await client.expectNothing()
    }))

  it("add-timestamp.ts", () =>
    withPlugins(exampleOf("add-timestamp"), async (at) => {
      const client = await at.connect(5, { clientId: "meter" })
      await client.subscribe("#")
      for (const payload of [`{"a":1}`, "text", "[1]"]) {
        client.send({ cmd: "publish", topic: "devices/a", payload, qos: 0, dup: false, retain: false })
      }
      const { received_at, ...fields } = JSON.parse(String((await client.receive("publish")).payload))
      assert.deepStrictEqual(fields, { a: 1, client_id: "meter" })
      assert.isBelow(Math.abs(Date.parse(received_at) - Date.now()), 600_000)
      await client.receive("publish", { payload: "text" })
      await client.receive("publish", { payload: "[1]" })
    }))

  it("rename-topics.ts", () =>
    withPlugins(exampleOf("rename-topics"), async (at) => {
      const client = await at.connect(5)
      await client.subscribe("#")
      for (const topic of ["plant1-boiler-temp", "plant1", "a-b/c"]) {
        client.send({ cmd: "publish", topic, payload: "", qos: 0, dup: false, retain: false })
      }
      for (const topic of ["plant1/boiler/temp", "plant1", "a-b/c"]) await client.receive("publish", { topic })
    }))

  it("report-presence.ts", async () => {
    const reported: Array<string> = []
    const service = createServer((request, response) => {
      let body = ""
      request.on("data", (chunk) => body += chunk)
      request.on("end", () => {
        const { clientid, event } = JSON.parse(body)
        reported.push(`${clientid} ${event}`)
        response.end()
      })
    })
    await new Promise<void>((resolve) => service.listen(0, "127.0.0.1", resolve))
    const address = service.address()
    const url = `http://127.0.0.1:${typeof address === "object" ? address?.port : 0}/`
    try {
      const own = [{ name: "report-presence", inProcess: false, values: { url } }]
      await withPlugins({ ...exampleOf("report-presence"), own }, async (at) => {
        const client = await at.connect(5, { clientId: "meter/1" })
        await eventually("the service knows that it came", () => reported.includes("meter/1 connected"))
        await client.disconnect()
        await eventually("the service knows that it went", () => reported.includes("meter/1 disconnected"))
      })
    } finally {
      service.closeAllConnections()
      service.close()
    }
  })
})
