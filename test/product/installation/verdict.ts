// The end of a run. The load goes on meanwhile, so that no watch raises an alert.
import { assert } from "vitest"
import type { AlertRow } from "../../../src/metrics/AlertRow.ts"
import { count, droppedCopies, type Findings, missingAt, toldFor } from "./count.ts"
import type { Installation } from "./Installation.ts"

const isLoss = ({ kind, needs_acknowledgement }: AlertRow) =>
  (needs_acknowledgement && kind !== "session_replaced") || kind === "message_missed"
const textOf = ({ kind, message, node, subject }: AlertRow) => `${kind} of ${subject} on ${node}: ${message}`

const summaryOf = (findings: Findings): ReadonlyArray<string> =>
  Object.entries(findings).filter(([, all]) => all.length > 0).map(([kind, all]) =>
    `${all.length} ${kind}, such as ${all.slice(0, 3).map((one: string) => one.slice(0, 80)).join("; ")}`
  )

/** Each acknowledged message has arrived, or an alert has named its loss. Its mail may still wait. */
export const countMessages = async ({ cluster, diary, mailbox, plant }: Installation): Promise<void> => {
  diary.step("the messages are counted")
  const { messages, receivers } = plant
  const until = messages.length
  await plant.served()
  // Only MQTT.js has QoS 2, and says which of its messages were refused.
  const open = () => messages.slice(0, until).filter(({ qos, state }) => qos === 2 && state === "open")
  await diary.until("each publish has its response", () => open().map(({ payload }) => payload.slice(0, 80)))
  const alerts = await cluster.alerts()
  const losses = alerts.filter(isLoss)
  for (const loss of losses) diary.step(textOf(loss))
  mailbox.expect(...losses)
  const findings = (counted = receivers) => count({ messages, until, receivers: counted, losses })
  await diary.until("the count is right", () => summaryOf(findings()), { minutes: 2, pauseMillis: 5_000 })
    .finally(() => {
      for (const found of Object.values(findings()).flatMap((all) => all.slice(0, 10))) {
        diary.note(
          [`PACKETS ${found.slice(0, 80)}`, ...plant.packetsOf(found.slice(found.indexOf(": ") + 2))].join("\n")
        )
      }
    })
  assert.deepStrictEqual(plant.withoutSession, [], "these clients have lost their session")

  const owed = messages.slice(0, until)
  const acknowledged = owed.filter(({ state }) => state === "acknowledged")
  const lost = receivers.reduce((sum, receiver) => sum + missingAt(receiver, owed).length, 0)
  diary.step(`${acknowledged.length} of ${until} messages were acknowledged. ${lost} are lost, and named by alerts`)
  const backend = receivers.find(({ name }) => name === "backend")!
  for (const loser of receivers.filter(({ name }) => losses.some(({ subject }) => subject === name))) {
    const told = toldFor(loser, losses)
    const dropped = droppedCopies(loser, backend, owed)
    diary.step(`the alerts count ${told} messages for ${loser.name}, which lacks ${JSON.stringify(dropped)}`)
    // While a denied session moves, a message goes to both nodes, and each counts it. Each publisher may have one.
    const hasMoved = losses.filter(({ kind, subject }) =>
      kind === "message_missed" && subject === loser.name
    ).length > 1
    const twice = hasMoved ? plant.devices.filter(({ publishes }) => publishes).length : 0
    assert.isAtMost(told, dropped.lost + dropped.unacknowledged + dropped.duplicates + twice, "the count of the alerts")
  }

  for (const receiver of receivers.filter(({ name }) => !losses.some(({ subject }) => subject === name))) {
    const withheld = acknowledged.findLast(receiver.wants)?.payload
    const cheated = { ...receiver, payloads: receiver.payloads.filter((payload) => payload !== withheld) }
    assert.deepStrictEqual(findings([cheated]).lost, [`${receiver.name}: ${withheld}`], "a withheld message counts")
  }
  for (const { count, id } of alerts.filter((alert) => alert.needs_acknowledgement)) {
    await cluster.ctl(["alerts", "acknowledge", `${id}:${count}`])
  }
}

/** Some alerts end five minutes after their last event, and `message_missed` after a day. */
export const untilNoAlert = ({ cluster, diary }: Installation): Promise<void> => {
  diary.step("the alerts end")
  const active = async () => (await cluster.alerts()).filter(({ kind }) => kind !== "message_missed").map(textOf)
  return diary.until("no alert is left", active, { minutes: 7, pauseMillis: 5_000 })
}
