// Clients whose bytes a test knows, and the rounds that write them.
import { Effect } from "effect"
import { trafficOn } from "../../../../src/features/devices/traffic/TrafficService.ts"
import { trafficKind } from "../../../../src/store/StoredState.ts"
import { eventually } from "../../../support/eventually.ts"
import { jumpClock } from "../../../support/jumpClock.ts"
import { leave } from "../../alerts/logins.ts"
import { ok } from "../../tenants/removalSupport.ts"

export const [hour, day] = [3_600_000, 86_400_000]

/** One connection of MQTT 3.1.1 with one message. */
export const visit = async (node, clientId, bytes = 10, more = {}) => {
  const client = await node.connect(4, { clientId, ...more })
  await client.publish("t", "x".repeat(bytes), { qos: 1 })
  await leave(node, client)
}

/** Moves the clock by an hour at least, and waits for the round that is then due. */
export const pass = async ({ broker }, millis = hour) => {
  const traffic = trafficOn(broker)
  await eventually("no round runs", () => traffic.dueAt < Infinity)
  const { dueAt } = traffic
  jumpClock(broker, millis)
  // The system clock would otherwise seem to have stepped back.
  Object.defineProperty(broker.scheduler.clock, "behind", { value: 0, configurable: true })
  broker.scheduler.refresh()
  await eventually("the round has ended", () => {
    broker.monitor.round()
    return traffic.dueAt > dueAt && traffic.dueAt < Infinity
  })
}

/** Moves to the start of the next month, so that no day ends by itself during a test. */
export const beginMonth = (node) => {
  const now = new Date(node.broker.scheduler.clock.now() + hour)
  return pass(node, Date.UTC(now.getUTCFullYear(), now.getUTCMonth() + 1, 1, 1) - node.broker.scheduler.clock.now())
}

export const rows = async (node, query = "", tenant?) =>
  (await ok(node, `GET /traffic?${query}`, undefined, tenant)).traffic

/** The incoming messages by client id. */
export const messages = async (node, query = "", tenant?) =>
  Object.fromEntries((await rows(node, query, tenant)).map((row) => [row.client_id, row.messages_in]))

export const storedKeys = async ({ broker }) =>
  (await Effect.runPromise(broker.engine.readRecords(trafficKind, "", 10_000))).map(({ key }) => key)

/** The sum of all months, because one may end during a test. */
export const messagesOf = async (node, clientId = "meter") =>
  (await ok(node, `GET /traffic/${clientId}`)).months.reduce((sum, { messages_in }) => sum + messages_in, 0)
