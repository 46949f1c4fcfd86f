// The tables of messages: the queues of a session and of a shared group, and a stream.
// With PICTURES=FOLDER it saves each of them.
import { assert, it } from "@effect/vitest"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { TestClient } from "../support/TestClient.ts"
import { jobs, publishJobs, range, take } from "../support/groupMembers.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

it("shows queues and a stream page by page, and deletes queued messages", patient, async (context) => {
  context.skip(chromiumMissing !== undefined, chromiumMissing)
  const [browser, broker] = await Promise.all([startBrowser(), startBroker(`[streams.all]\nfilters = ["jobs/#"]`)])
  context.onTestFinished(async () => void await Promise.all([browser.close(), broker.stop()]))
  const connect = async (clientId: string) =>
    (await TestClient.open(broker.port, 5)).connect({
      clientId,
      clean: false,
      properties: { sessionExpiryInterval: 600 }
    })
  for (const [clientId, filter] of [["valve", "jobs/#"], ["worker", jobs]]) {
    const client = await connect(clientId)
    await client.subscribe(filter, 1)
    await client.disconnect()
  }
  const publisher = await connect("publisher")
  await publisher.publish("jobs/binary", Buffer.of(0xff, 0, 1), { qos: 1 })
  await publishJobs(publisher, range(1, 60), (payload) => payload === "60" ? "jobs/last" : "jobs/usual")

  const ui = await openPage(browser, broker.url, await broker.loginLink())
  const { details, page } = ui
  const check = async (name: string) => {
    if (process.env["PICTURES"]) await page.screenshot({ path: `${process.env["PICTURES"]}/${name}.png` })
    for (const isNarrow of [false, true]) await ui.checkAccessibility(name, { isNarrow })
  }
  await ui.open("Streams")
  await ui.press("Messages")
  await ui.press("Show 3 B", details)
  await check("stream")
  await ui.press("Next", details)
  await ui.sees("jobs/last", details)
  await ui.fill(details, { "Topic filter": "jobs/binary", From: "2025-01-01 08:00" }, "Show")
  await ui.sees("jobs/binary", details)
  assert.strictEqual(await details.locator("tbody tr").count(), 1)
  await ui.fill(details, { To: "2025-01-02" }, "Show")
  await ui.sees("no message in this range", details)
  await ui.press("Close", details)

  const repair = async (queue, name: string) => {
    await ui.sees("jobs/binary", queue)
    await check(name)
    await ui.press("Delete", queue)
    await ui.confirm("Delete")
    // A table keeps its rows in their places below the pointer.
    await page.mouse.move(0, 0)
    await queue.getByText("jobs/binary").waitFor({ state: "detached" })
    await queue.getByRole("searchbox").fill("jobs/usual")
    await ui.press("Delete matching…", queue)
    await ui.sees("Delete 59 messages?")
    await ui.confirm("Delete")
    await ui.sees("No waiting message matches.", queue)
  }
  await ui.open("Queues")
  await ui.press(jobs)
  await repair(details, "group")
  assert.deepStrictEqual(await take(await connect("worker"), 1), ["60"])
  await ui.show("clients?open=valve")
  await ui.sees("Next messages for the client", details)
  await repair(details, "session")
  assert.deepStrictEqual(await take(await connect("valve"), 1), ["60"])
  await ui.close()
})
