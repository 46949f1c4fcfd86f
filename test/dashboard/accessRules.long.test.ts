// An operator limits a user, and edits, moves and deletes access rules in Chromium.
import { assert, it } from "@effect/vitest"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

it("the page limits a user, changes access rules, and undoes each change", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const [browser, broker] = await Promise.all([startBrowser(), startBroker()])
  context.onTestFinished(async () => void await Promise.all([browser.close(), broker.stop()]))
  const ui = await openPage(browser, broker.url, await broker.loginLink(broker.url))
  const [dialog, card] = [ui.page.getByRole("dialog"), ui.region("Access rules")]
  const row = (text: string) => card.getByRole("row").filter({ hasText: text })
  await ui.open("Access")
  await ui.press("Add user")
  await ui.press("Type my own", dialog)
  await dialog.getByLabel("Own topics only").check()
  await ui.fill(dialog, { Name: "ann", Password: "pw" }, "Add user")
  await ui.sees("Apply these access rules?", dialog)
  await ui.press("Turn on", dialog)
  await ui.sees("Let these users log in?", dialog)
  await ui.confirm("Turn on")
  const ann = await broker.connect("ann-1", { username: "ann", password: "pw" })
  const mayPublish = (topic: string) => ann.publishAsync(topic, "", { qos: 1 }).then(() => true, () => false)
  assert.deepStrictEqual([await mayPublish("ann/a"), await mayPublish("news")], [true, false])

  const rule = { effect: "allow", user: ["ann"], topics: ["news", { eq: "a/#" }], qos: [0, 1] }
  await broker.api("POST", "rules", { rule })
  await ui.open("Access", "Access rules")
  await ui.sees("Never applies: rule 2 decides first", card)
  await ui.checkAccessibility("a covered rule", { isNarrow: true })
  const check = ui.region("May this client do that?")
  const expectVerdict = async (verdict: string) => {
    await ui.open("Access", "Test")
    await ui.fill(check, { User: "ann", Topic: "news" }, "Check")
    await ui.sees(verdict, check)
    await ui.open("Access", "Access rules")
  }
  await expectVerdict("Denied")
  await ui.press("Move rule 3 up")
  await ui.sees("Rule 3 was moved", card)
  await expectVerdict("Allowed")
  await ui.sees("Rule 3 was moved", card)
  await card.getByText("Never applies").waitFor({ state: "detached" })
  assert.isTrue(await mayPublish("news"))
  await ui.press("Undo", card)
  await ui.sees("Never applies: rule 2 decides first", card)
  assert.isFalse(await mayPublish("news"))

  const rules = async () => (await broker.api("GET", "rules")).map((one) => one.rule)
  const before = await rules()
  await ui.press("Edit", row("news"))
  await dialog.getByLabel("Position").selectOption("#1")
  const positions = await dialog.getByLabel("Position").locator("option").allTextContents()
  assert.deepStrictEqual(positions.map((one) => one.split(":")[0]), [
    "where it is",
    "at the end",
    "before ID 1",
    "before ID 2"
  ])
  await ui.confirm("Save", { "Topic filter": `sport\n{"eq":"a/#"}` })
  assert.deepStrictEqual((await rules())[0], { ...rule, topics: ["sport", { eq: "a/#" }] })
  await row("sport").waitFor()
  await ui.press("Undo", card)
  await row("news").waitFor()
  await ui.press("Delete", row("all topics"))
  await ui.confirm("Delete")
  await card.getByText("Never applies").waitFor({ state: "detached" })
  await ui.press("Undo", card)
  await ui.sees("Never applies", card)
  assert.deepStrictEqual(await rules(), before)

  const claims = "Claims, one in each line"
  await ui.press("Edit", row("news"))
  await dialog.getByLabel("Position").selectOption("#1")
  await dialog.getByText("More conditions").click()
  await ui.confirm("Save", { [claims]: "realm.roles=op\nrealm.roles=admin" })
  await ui.sees("claims realm.roles=op, realm.roles=admin", card)
  assert.deepStrictEqual((await rules())[0], { ...rule, claims: { "realm.roles": ["op", "admin"] } })
  await ui.open("Access", "Test")
  await check.getByText("More conditions").click()
  await ui.fill(check, { User: "ann", Topic: "news", [claims]: "realm.roles=admin" }, "Check")
  await ui.sees("Allowed", check)
  await ui.fill(check, { [claims]: "realm.roles" }, "Check")
  await ui.sees("NAME=VALUE", check)
  await ui.close()
})
