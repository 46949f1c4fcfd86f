// The refused results of a message rule in the list of all dead letters.
import { createServer } from "node:http"
import { expect, it, onTestFinished } from "vitest"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { basic } from "../../support/httpBroker.ts"
import { addTenant } from "../tenants/support.ts"
import { ctl, list, messagesOf, payloadsOf, prefix, publishAll, resend, rows, start, untilRows } from "./support.ts"

const json = (payload: string) => JSON.stringify({ payload })

/** The sink has refused "a" and "b" on t/1, and "c" on t/2. It accepts results from now on. */
const withRefused = async () => {
  const sink = { status: 400, written: new Array<string>() }
  const server = createServer(async (request, response) => {
    const body = Buffer.concat(await Array.fromAsync(request)).toString()
    if (sink.status === 200) sink.written.push(body)
    response.writeHead(sink.status).end()
  })
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => void server.close())
  const node = await start(
    `sinks.web = { type = "http", url = "http://127.0.0.1:${server.address().port}/", batch_size = 1 }
    message_rules.copy = { sql = 'SELECT payload FROM "t/#"', sink = "web" }`
  )
  await publishAll(node, ["a", "b"])
  await publishAll(node, ["c"], { topic: "t/2" })
  await untilRows(node, "copy refused 3")
  sink.status = 200
  const [entry] = await list(node)
  return { node, sink, entry, id: entry.id }
}

it("refused results are listed, shown in pages with their errors, and exported", async () => {
  const { entry, id, node } = await withRefused()
  expect(entry).toMatchObject({ kind: "message_rule", kept_until: null })
  expect([await rows(node, "since=1h&reason=refused"), await rows(node, "until=1h")]).toEqual([["copy refused 3"], []])
  const { messages, next } = (await adminCall(node, "GET", `${prefix}/${id}?limit=2`)).body
  const first = { topic: "t/1", publisher: "sensor", payload: json("a"), error: expect.stringContaining("400") }
  expect(messages).toMatchObject([first, { payload: json("b") }])
  expect(await payloadsOf(node, id, `after=${encodeURIComponent(next)}`)).toEqual([json("c")])
  for (const query of ["after=x", "filter=a%23"]) {
    expect((await adminCall(node, "GET", `${prefix}/${id}?${query}`)).status).toBe(400)
  }
  const lines = (await ctl(node, "export", id)).stdout.trim().split("\n").map((line) => JSON.parse(line))
  expect(lines).toMatchObject([{ receiver: "copy", reason: "refused", ...first }, {}, {}])
  expect((await ctl(node, "show", id)).stdout).toMatch(/ERROR\n.*400/)
})

it("a tenant neither sees nor changes refused results", async () => {
  const { id, node } = await withRefused()
  await addTenant(node, "acme")
  const key = await adminCall(node, "POST", "/api/v1/keys/", { name: "admin", role: "administrator", tenant: "acme" })
  const headers = basic(`acme/admin:${key.body.secret}`)
  const request = (method: string, path: string) => fetch(`${node.url}${prefix}${path}`, { method, headers })
  expect([(await (await request("GET", "")).json()).dead_letters, await rows(node, "tenant=acme")]).toEqual([[], []])
  for (const [method, path] of [["GET", `/${id}`], ["POST", `/${id}/resend`], ["DELETE", `/${id}`]]) {
    expect((await request(method, path)).status).toBe(404)
  }
  expect(await rows(node)).toEqual(["copy refused 3"])
})

it("the sink gets the selected results again, and none in a dry run", async () => {
  const { id, node, sink } = await withRefused()
  expect(await resend(node, id, "dry_run=true")).toEqual({ resent: 3 })
  expect(await resend(node, id, "filter=t/2")).toEqual({ resent: 1 })
  await eventually("the sink has one result", () => sink.written.length === 1)
  expect([sink.written, await rows(node)]).toEqual([[json("c")], ["copy refused 2"]])
  expect(await resend(node, id)).toEqual({ resent: 2 })
  await eventually("the sink has all results", () => sink.written.length === 3)
  expect([sink.written, await rows(node)]).toEqual([["c", "a", "b"].map(json), []])
  expect((await adminCall(node, "GET", `${prefix}/${id}`)).status).toBe(404)
})

it("the selected results are discarded, and none in a dry run", async () => {
  const { id, node, sink } = await withRefused()
  const discard = async (query = "") => (await adminCall(node, "DELETE", `${prefix}/${id}?${query}`)).body.messages
  expect(await discard("dry_run=true")).toBe(3)
  expect(await discard(`messages=${encodeURIComponent((await messagesOf(node, id))[1].id)}`)).toBe(1)
  expect(await payloadsOf(node, id)).toEqual([json("a"), json("c")])
  expect([await discard(), await rows(node), sink.written]).toEqual([2, [], []])
})
