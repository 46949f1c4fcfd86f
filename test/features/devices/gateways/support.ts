// Starts brokers with watches, lets time pass, and reads their sensors and alerts.
import { Effect } from "effect"
import { onTestFinished } from "vitest"
import type { Broker } from "../../../../src/app/Broker.ts"
import { WatcherService } from "../../../../src/features/devices/watches/WatcherService.ts"
import { activeRows } from "../../../../src/manage/health/alertRows.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { DurableBroker } from "../../../support/durableBroker.ts"
import { fromToml } from "../../../support/fromToml.ts"
import { jumpClock } from "../../../support/jumpClock.ts"

interface Node {
  readonly broker: Broker
}

export const quiet = { "http.enabled": "false", "listeners.ws.enabled": "false" }

export const start = async (toml: string) => {
  const node = await new DurableBroker(fromToml(toml, quiet)).start()
  onTestFinished(() => node.stop())
  return node
}

const scan = ({ broker }: Node) => Effect.runPromise(broker.extensions.get(WatcherService)?.findings ?? Effect.void)

/** A longer step than a minute could count as a pause of the process. */
export const pass = async (minutes: number, ...nodes: ReadonlyArray<Node>) => {
  for (let minute = 0; minute <= minutes; minute++) {
    for (const { broker } of minute === 0 ? [] : nodes) {
      jumpClock(broker, 60_000)
      broker.services.scheduler.refresh()
    }
    for (const node of nodes) await scan(node)
  }
}

export const alerts = async (node: Node, kind = "device_missing") => {
  await scan(node)
  await Effect.runPromise(node.broker.monitor.look)
  return activeRows(node.broker).filter((row) => row.kind === kind)
}

export const late = async (node: Node, kind?: string) => (await alerts(node, kind)).map(({ subject }) => subject).sort()

/** The cause of each sensor's state, or "online". */
export const states = async (node: Node) => {
  await scan(node)
  const { devices } = (await adminCall(node, "GET", "/api/v1/devices?search=/")).body
  return Object.fromEntries(devices.map(({ cause, client_id, state }) => [client_id, cause ?? state]))
}
