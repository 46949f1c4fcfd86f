// What the page says is compared with what clients get.
import { assert } from "@effect/vitest"
import { createServer } from "node:http"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { FreshNode } from "./FreshNode.ts"
import { persistent, withPage } from "./withPage.ts"

const retained = { qos: 1, retain: true }

withPage("shows the retained value beside a later one, and finds and deletes retained messages", {}, async (
  { connect, look, node, ui }
) => {
  await ui.open("Topics")
  const sensor = await connect("sensor")
  for (const room of [10, 2, 57]) await sensor.publish(`home/room${room}/temp`, `-${room}`, retained)
  await sensor.publish("probe", "-999", retained)
  await ui.level("probe").waitFor()
  await sensor.publish("probe", "21.6")
  await ui.sees("retained: -999")
  await ui.level("probe").click()
  await ui.sees(/New subscribers get this older one.*-999/, ui.details)
  await ui.level("home").click()
  await ui.level("room57").waitFor()
  assert.deepStrictEqual(await ui.page.locator("[role=group] .level").allInnerTexts(), ["room2", "room10", "room57"])
  await look("retained-tree")
  await ui.press("Delete retained message", ui.details)
  await ui.confirm("Delete")
  await ui.details.getByText("older one").waitFor({ state: "detached" })
  await ui.press("Close", ui.details)

  await ui.press("Retained")
  await ui.sees("-10")
  await look("retained-table")
  await ui.page.getByRole("searchbox").fill("room57")
  await ui.sees("1 retained message")
  await ui.press("Delete all that match")
  await ui.confirm("Delete")
  await ui.page.getByRole("searchbox").fill("")
  await ui.sees("2 retained messages")
  await ui.press("Tree")
  await ui.level("home").click()
  await ui.level("room2").click()
  await ui.page.getByRole("button", { name: /of the branch home\/room2/ }).click()
  await ui.confirm("Delete")
  assert.deepStrictEqual(JSON.parse(await node.ask("retained", "list", "--json")).retained.map(({ topic }) => topic), [
    "home/room10/temp"
  ])
})

withPage("tells a paused address from a wrong password, and lists a new device that is refused", {
  init: ["--user", "ann"],
  flags: ["--set", "listeners.tls.enabled=false", "--set", "listeners.ws.enabled=false"]
}, async ({ connect, look, node, open, ui }) => {
  const login = (password: string) => ({ username: "ann", password: Buffer.from(password) })
  const refused = async (clientId: string, password: string) => {
    const client = await open()
    client.sendConnect({ clientId, ...login(password) })
    return (await client.receive("connack")).reasonCode
  }
  await (await connect("boiler", login("first password"))).disconnect()
  await node.run(["ctl", "users", "password", "ann"], "second password\n")
  await refused("boiler", "first password")
  await refused("newcomer", "wrong")
  await ui.open("Devices")
  await ui.sees(/wrong password.*"ann"/, ui.region("Refused before their first login"))
  await ui.page.getByRole("button", { name: "2 Refused" }).waitFor()
  await look("newcomers")

  for (let attempt = 0; await refused(`random-${attempt}`, "wrong") !== 0x89; attempt++);
  assert.strictEqual(await refused("boiler", "second password"), 0x89)
  await ui.show("clients?open=boiler")
  await ui.sees(/this address is paused until \d+:\d+:\d+,/, ui.details)
  assert.notMatch(await ui.details.innerText(), /its password is wrong/i)
  await look("paused")
  await ui.open("Alerts")
  await ui.page.getByText(/refused \d+ connections/).first().waitFor({ state: "attached" })
  assert.notMatch(await ui.page.textContent("main"), /\d\d clients/)
  await ui.open("Devices")
  await ui.page.getByRole("button", { name: "2 Refused" }).waitFor()
})

withPage("the list of a queue follows it, and a row can be deleted after a restart", {}, async (
  { connect, look, node, start, ui }
) => {
  const valve = await connect("valve", persistent)
  await valve.subscribe("cmd/#", 1)
  await valve.disconnect()
  const operator = await connect("operator")
  const properties = {
    responseTopic: "replies/7",
    correlationData: Buffer.from("job-7"),
    userProperties: { by: "ann" }
  }
  await operator.publish("cmd/open", "wide", { qos: 1, properties })
  await ui.open("Queues")
  await ui.press("Messages", ui.region("Queues of clients"))
  await ui.sees("correlation_data: job-7", ui.details)
  await operator.publish("cmd/brief", "", { qos: 1, properties: { messageExpiryInterval: 2 } })
  await operator.publish("cmd/close", "tight", { qos: 1 })
  await ui.sees("cmd/close", ui.details)
  await ui.page.mouse.move(0, 0)
  await ui.details.getByText("cmd/brief").waitFor({ state: "detached" })
  await look("queues")

  await ui.press("Delete", ui.details)
  for (const text of ["wide", "response_topic: replies/7", "by: ann"]) await ui.sees(text, ui.page.getByRole("dialog"))
  await look("queue-question")
  await node.stop()
  await start()
  await ui.confirm("Delete")
  await (await connect("valve", persistent)).receive("publish", { topic: "cmd/close" })
})

withPage("a chart shows the mean and the spike of one interval, and equal dates mean that day", {
  settings: `[streams.all]\nfilters = ["t"]`
}, async ({ connect, look, ui }) => {
  const sensor = await connect("sensor")
  const day = () => new Date().toLocaleDateString("sv")
  const [from, begun] = [day(), Date.now()]
  for (const value of [...Array(10).fill(20), 1271.8]) await sensor.publish("t", `{"v":${value}}`, { qos: 1 })
  // The values lie in the middle of a long interval.
  await ui.show(`topics?chart=t%23/v&range=${begun - 3_000 * 86_400_000}..${Date.now() + 86_400_000}`)
  await ui.sees(/^mean 133\.8 /, ui.region("Chart"))
  const heightOfDots = () =>
    ui.page.locator(".plot canvas").evaluate((canvas) => {
      const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height)
      const rows = []
      for (let at = 0; at < data.length; at += 4) {
        if (data[at + 3] > 200 && data[at + 2] - data[at] > 100) rows.push(at / 4 / canvas.width)
      }
      return (rows.at(-1) - rows[0]) / canvas.height
    })
  await eventually("the chart has the spike", async () => await heightOfDots() > 0.5)
  await look("spike")
  await ui.open("Streams")
  await ui.press("Messages")
  await ui.fill(ui.details, { From: "2020-01-01", To: "2020-01-01" }, "Show")
  await ui.sees("no message in this range", ui.details)
  await ui.fill(ui.details, { From: from, To: day() }, "Show")
  await ui.sees("1271.8", ui.details)
})

withPage("the forms of sinks and message rules keep no wrong result, password or template", {
  settings: `[sinks.db]\ntype = "postgres"\nurl = "postgres://u@127.0.0.1:1/d"`
}, async ({ context, look, node, ui }) => {
  const server = createServer((request, response) => response.writeHead(Number(request.url.slice(1))).end())
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve))
  context.onTestFinished(() => void server.close())
  const url = `http://127.0.0.1:${server.address().port}`
  await node.ask("config", "set", "sinks.hook.type=http", `sinks.hook.url=${url}/204`)
  await node.ask(
    ...["config", "set", "message_rules.r.sink=db", `message_rules.r.sql=SELECT topic FROM "t"`],
    "message_rules.r.template=INSERT INTO t VALUES (${topic})"
  )
  await ui.show("rules?open=r")
  const [template, target] = ["Template", "Write results to"].map((one) => ui.page.getByLabel(one, { exact: true }))
  await target.selectOption("hook")
  await eventually("the INSERT is gone", async () => await template.inputValue() === "")
  await target.selectOption("db")
  await eventually("the INSERT is back", async () => (await template.inputValue()).startsWith("INSERT"))

  await target.selectOption("(new)")
  await ui.page.getByLabel("Type", { exact: true }).selectOption("http")
  for (const [status, verdict] of [[503, "Failed"], [405, "Passed"], [404, "Not confirmed"]]) {
    await ui.enter({ URL: `${url}/${status}` })
    await ui.press("Test", ui.region("Sink test"))
    await ui.sees(`status ${status}`, ui.region("Sink test"))
    assert.strictEqual(await ui.region("Sink test").getByRole("status").innerText(), verdict)
  }
  await look("sink-test")
  await ui.enter({ URL: "postgres://ann:p@ss/word@db.example/plant" })
  assert.strictEqual(await ui.page.getByLabel("URL", { exact: true }).inputValue(), "postgres://ann@db.example/plant")
  assert.strictEqual(await ui.page.getByLabel("Password", { exact: true }).inputValue(), "p@ss/word")
})

withPage("an access rule takes one topic in each line, and refuses a list with commas", {}, async (
  { look, node, ui }
) => {
  await ui.show("access?tab=rules")
  await ui.press("Add rule")
  const dialog = ui.page.getByRole("dialog")
  await dialog.getByLabel("Effect").selectOption("deny")
  await ui.fill(dialog, { "Topic filter": "secret/a, private/a" }, "Add rule")
  await ui.sees("Write one value in each line", dialog)
  await look("comma")
  await ui.fill(dialog, { "Topic filter": `secret/a\nprivate/a\n"a,b"` }, "Add rule")
  await ui.sees(`secret/a, private/a, "a,b"`, ui.region("Access rules"))
  assert.include((await node.ask("acl", "list", "--json")).replace(/\s/g, ""), `["secret/a","private/a","a,b"]`)
})

withPage("the listeners name the node that cannot open one", {
  flags: (
    node
  ) => ["--cluster-listen", node.clusterAddress, "--cluster", node.clusterAddress, "--set", "node.name=one@h"]
}, async ({ context, look, node, ui }) => {
  const other = await FreshNode.make()
  const free = await freePort()
  context.onTestFinished(() => other.remove())
  await other.start([
    ...other.portFlags,
    ...["--cluster-listen", other.clusterAddress, "--cluster", node.clusterAddress, "--set", "node.name=two@h"]
  ])
  await eventually(
    "both nodes are linked",
    async () => (await node.ask("cluster", "status")).match(/ alive /g)?.length === 2
  )
  // Both nodes are on one machine, so only one gets the port.
  const set = ["config", "set", "listeners.extra.address=127.0.0.1", `listeners.extra.port=${free}`, "--yes"]
  await node.ask(...set).catch(() => {})
  await ui.open("Listeners")
  const row = ui.region("Listeners").getByRole("row").filter({ hasText: "extra" })
  await ui.sees(/^On (one|two)@h: .*in use/, row)
  assert.notInclude(await row.innerText(), "running")
  await look("listener-failure")
})
