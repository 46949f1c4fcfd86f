// Jobs that are finished in the browser, and that happen once.
import { assert } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { eventually } from "../support/eventually.ts"
import { FreshNode } from "./FreshNode.ts"
import { openPage } from "./openPage.ts"
import { withPage } from "./withPage.ts"

const isInView = (locator) =>
  locator.evaluate((one) =>
    one.getBoundingClientRect().top >= 0 && one.getBoundingClientRect().bottom <= innerHeight + 1
  )

const scrollAfterGrowth = async () => {
  document.body.append(Object.assign(document.createElement("p"), { textContent: "more" }))
  for (let frame = 0; frame < 2; frame++) await new Promise(requestAnimationFrame)
  document.body.lastChild.remove()
  return scrollY
}

const phone = { viewport: { width: 390, height: 600 }, hasTouch: true, isMobile: true }

withPage("a double click sends once, and a phone shows the outcome and has large targets", { page: phone }, async (
  { connect, look, ui }
) => {
  const valve = await connect("valve")
  await valve.subscribe("valve/command", 1)
  await ui.show("clients?open=valve")
  await ui.press("Send a command…")
  await ui.enter({ Payload: "open" })
  await ui.page.getByRole("button", { name: "Send", exact: true }).dblclick({ delay: 100 })
  await valve.acknowledge(await valve.receive("publish", { topic: "valve/command" }))
  const commands = ui.details.getByRole("list", { name: "Commands" }).getByRole("listitem")
  await ui.sees(/acknowledged/i, commands)
  assert.deepStrictEqual([await commands.count(), await ui.details.locator("form").count()], [1, 0])
  assert.isTrue(await isInView(commands))
  const heights = await ui.page.locator("button:visible").evaluateAll((all) => all.map((one) => one.offsetHeight))
  assert.isAtLeast(Math.min(...heights), 44)
  await look("phone-command")

  // This form stays open.
  await ui.show("topics?open=valve/command")
  await ui.press("Publish…")
  await ui.enter({ Payload: "twice" })
  await ui.page.getByRole("button", { name: "Publish", exact: true }).dblclick({ delay: 150 })
  await ui.enter({ Payload: "last" })
  await ui.page.getByLabel("Topic", { exact: true }).press("Enter")
  assert.deepStrictEqual((await valve.receivePublishes(2)).map(({ payload }) => String(payload)), ["twice", "last"])
})

withPage("a new key is in view and is not discarded unasked, and one step requires certificates", {
  init: ["--user", "ann", "--hosts", "localhost"],
  flags: ["--set", "listeners.tls.port=0", "--set", "listeners.ws.enabled=false"],
  page: { viewport: { width: 1000, height: 500 } }
}, async ({ look, node, ui }) => {
  await ui.open("Listeners")
  await ui.press("Issue certificate")
  // As on a slow link, the table above the key gets the files of the new CA only after the key has appeared.
  const keyIsShown = Promise.withResolvers()
  await ui.page.route("**/dashboard/live", (route) => keyIsShown.promise.then(() => route.continue()))
  await ui.confirm("Issue certificate", { Name: "meter" })
  keyIsShown.resolve()
  await ui.sees(/^Certificates and keys\s*6$/)
  await ui.sees("The listener tls lets clients without a certificate in.")
  const download = ui.page.getByRole("button", { name: "Download meter.key" })
  await eventually("the key is in view", () => isInView(download))
  await ui.page.mouse.wheel(0, -10_000)
  await eventually("the page is at its top", () => ui.page.evaluate("scrollY === 0"))
  assert.strictEqual(await ui.page.evaluate(scrollAfterGrowth), 0, "the key no longer holds the page")
  await ui.show("overview")
  await ui.sees("Discard the new key?")
  await ui.confirm("Cancel")
  await look("certificate")
  for (const file of ["meter.crt", "meter.key"]) {
    fs.writeFileSync(path.join(node.folder, file), await ui.download(`Download ${file}`))
  }
  await ui.press("Require these certificates")
  await ui.confirm("Require these certificates")
  await ui.sees("The listener tls requires these certificates.")
  const publish = async (...flags) =>
    node.run([
      "pub",
      "-h",
      "localhost",
      "-p",
      `${await node.portOf("tls")}`,
      "--cafile",
      "emqttd-ca.crt",
      ...flags,
      "-t",
      "t",
      "-m",
      "1",
      "-q",
      "1"
    ])
      .then(() => true, () => false)
  assert.isTrue(await publish("--cert", "meter.crt", "--key", "meter.key"))
  assert.isFalse(await publish("-u", "ann", "-P", "first password"))

  await ui.show("access?tab=keys")
  await ui.press("Add key")
  await ui.confirm("Add key", { Name: "backend" })
  await ui.press("Users")
  await ui.confirm("Discard")
  await ui.region("Users").waitFor()
})

withPage("accounts begin as viewers, name their login, and change their role", {}, async (
  { browser, look, node, ui }
) => {
  await node.ask("tenants", "add", "acme")
  await ui.show("access?tab=accounts")
  await ui.press("Add account")
  await ui.enter({ Name: "ann", Tenant: "acme", Password: "a long password" }, ui.page.getByRole("dialog"))
  await ui.sees("This account logs in as acme/ann.")
  await look("new-account")
  await ui.confirm("Add account")
  await ui.sees("viewer", ui.region("Dashboard accounts"))
  await look("accounts")

  const ann = await openPage(browser, node.url)
  await ann.fill(ann.page, { Name: "acme/ann", Password: "a long password" }, "Log in")
  await ann.open("Topics")
  await ann.show("topics?open=t")
  await ann.sees("unless the operator allows it")
  await ui.press("Change role")
  await ui.page.getByLabel("Role", { exact: true }).selectOption("administrator")
  await ui.confirm("Change role")
  await ann.page.reload()
  await ann.sees("The operator can add one.")
  await ann.close()
  assert.include(
    await node.ask("accounts", "role", "acme/ann", "viewer", "--dry-run"),
    "demotes the last administrator"
  )
})

withPage("undoes an older change, and keeps the later one", {}, async ({ look, node, ui }) => {
  await node.ask("config", "set", "session.max_inflight=64")
  await node.ask("config", "set", "retain.max_messages=5")
  await ui.open("Changes")
  await ui.sees("Revision 2", ui.region("Revisions"))
  await look("changes")
  await ui.press("Undo this change", ui.region("Revisions").getByRole("listitem").filter({ hasText: "Revision 1" }))
  await ui.confirm("Undo this change")
  await ui.sees("Revision 1 is undone")
  const { stored } = JSON.parse(await node.ask("config", "show", "--json"))
  assert.deepStrictEqual(stored.map(({ key }) => key), ["retain.max_messages"])
})

withPage("the test client sends Response Topic and Correlation Data", {}, async ({ connect, ui }) => {
  const device = await connect("device")
  await device.subscribe("hello/#", 0)
  await ui.open("Try it")
  await ui.press("Connect")
  await ui.sees("Connected without a user name.")
  await ui.page.getByText("Properties and repeats").click()
  await ui.fill(ui.region("Publish"), { "Response Topic": "back", "Correlation Data": "7é" }, "Publish")
  const { properties } = await device.receive("publish")
  assert.deepStrictEqual([properties.responseTopic, String(properties.correlationData)], ["back", "7é"])
})

for (const workers of ["1", "2"]) {
  withPage(`lists, takes, schedules and downloads backups, with ${workers} workers`, {
    settings: `[backup]\ndirectory = "../kept"`,
    flags: ["--workers", workers]
  }, async ({ connect, context, look, node, ui }) => {
    const secret = "a-stored-secret-of-a-sink"
    await node.ask(
      "config",
      "set",
      "sinks.hook.type=http",
      "sinks.hook.url=http://127.0.0.1:1/",
      `sinks.hook.headers=X-Key: ${secret}`
    )
    await (await connect("sensor")).publish("state", "on", { qos: 1, retain: true })
    await ui.open("Backups")
    const verified = ui.page.getByText("verified", { exact: true })
    await verified.waitFor()
    await ui.press("Back up now")
    await ui.confirm("Back up now")
    await verified.nth(1).waitFor()
    const kept = path.join(node.folder, "kept")
    const [older, newer] = fs.readdirSync(kept).sort().map((name) => path.join(kept, name))
    assert.isTrue(fs.readFileSync(newer).includes(secret))
    fs.rmSync(older)
    await ui.sees("file is missing")
    await look("backups")

    await ui.press("Change schedule")
    await ui.fill(ui.page, { "Backup interval": "6h", "Backups to keep": "3" }, "Save")
    await ui.sees("6 h")

    const [download] = await Promise.all([
      Promise.any([
        ui.page.waitForEvent("download"),
        ui.page.waitForEvent("popup").then((one) => one.waitForEvent("download"))
      ]),
      ui.press("Download a fresh backup")
    ])
    const restored = await FreshNode.make()
    context.onTestFinished(() => restored.remove())
    const file = path.join(restored.folder, download.suggestedFilename())
    await download.saveAs(file)
    assert.isFalse(fs.readFileSync(file).includes(secret))
    await eventually(
      "no copy is left",
      () => !fs.readdirSync(path.join(node.folder, "data")).join().includes("emqttd-backup-")
    )
    await restored.run(["store", "restore", file])
    await restored.start([...restored.portFlags, "--workers", workers])
    assert.include(await restored.ask("retained", "list"), "state")
  })
}
