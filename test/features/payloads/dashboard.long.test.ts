// From a binary topic to its declaration, its values, its chart and its invalid payloads, in Chromium and with workers.
import { assert, it } from "@effect/vitest"
import { FreshNode } from "../../dashboard/FreshNode.ts"
import { openPage, patient } from "../../dashboard/openPage.ts"
import { chromiumMissing, startBrowser } from "../../dashboard/startBrowser.ts"
import { eventually } from "../../support/eventually.ts"
import { TestClient } from "../../support/TestClient.ts"
import { room, roomProto, roomSchema, send } from "./support.ts"

it("the form tries a declaration, and the pages then show values and invalid payloads", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const node = await FreshNode.make()
  const [browser] = await Promise.all([startBrowser(), node.start([...node.portFlags, "--workers", "2"])])
  context.onTestFinished(async () => void await Promise.all([browser.close(), node.remove()]))
  const connect = async (clientId) => (await TestClient.open(node.port, 5)).connect({ clientId, keepalive: 0 })
  const device = await connect("room-4")
  await send(device, "rooms/4", room(8.1), true)
  const ui = await openPage(browser, node.url, await node.loginLink())
  await ui.open("Topics")
  await ui.show("topics?open=rooms/4")
  await ui.press("Declare format")
  const trial = ui.region("Latest messages")
  await ui.sees("cannot be read as JSON", trial)
  await ui.page.getByLabel("Format", { exact: true }).selectOption("protobuf")
  for (const [key, name, text] of [["proto", "room.proto", roomProto], ["schema", "room.json", roomSchema]]) {
    await ui.page.locator(`input[name=${key}]`).setInputFiles({
      name,
      mimeType: "text/plain",
      buffer: Buffer.from(text)
    })
    await ui.sees(new RegExp(`${key} = .*room-[0-9a-f]{12}`))
  }
  await ui.sees(`{"temp":8.1,"serial":18446744073709551615}`, trial)
  await ui.checkAccessibility("the form of a payload format", { isNarrow: true })
  await ui.fill(ui.page, { "Topic filters": "rooms/+", Name: "rooms" }, "Save")
  await ui.sees("protobuf with a schema", ui.region("Payload formats"))
  await node.ask("watches", "add", "warm", "--topic", "rooms/+", "--when", "payload.temp > 50")
  const others = await Promise.all([1, 2, 3, 4, 5, 6].map((one) => connect(`room-${one}0`)))
  for (const one of others) await send(one, "rooms/9", room(99))
  await ui.sees("payload.temp must be <= 60", ui.region("Invalid payloads of rooms"))
  assert.match(await node.ask("payloads", "list"), /yes +0 +6 /)
  await eventually(
    "the watch has the value",
    async () => (await node.ask("alerts", "list")).includes("payload.temp is 99")
  )
  await ui.checkAccessibility("payload formats", { isNarrow: true })
  await ui.show("topics?open=rooms/4")
  await ui.sees("Protobuf · 16 B")
  await ui.sees("18446744073709551615")
  await ui.page.locator("button.chartable", { hasText: "temp" }).click()
  await ui.region("Chart").locator("strong").getByText("8.1", { exact: true }).waitFor()
  await send(device, "rooms/4", "\x08\x01")
  await ui.sees("This payload cannot be read as Protobuf: payload.temp: it is not of the type float.")
  for (const one of [device, ...others]) one.drop()
  await ui.close()
})
