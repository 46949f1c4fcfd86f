// Finds the bridges that are not connected, make no progress, or will soon drop messages.
import type { AlertCheck } from "../../manage/health/AlertCheck.ts"
import { bridgeDown, bridgeQueueNearlyFull, bridgeStalled } from "./alerts.ts"
import type { Bridges } from "./Bridges.ts"

export const checks: ReadonlyArray<AlertCheck<Bridges>> = [{
  kinds: [bridgeDown, bridgeStalled, bridgeQueueNearlyFull],
  *find(bridges) {
    for (const { connections, name: subject, nearlyFull } of bridges.list()) {
      const down = connections.find(({ failedAt, state }) =>
        (state === "waiting" || state === "connecting") && failedAt !== undefined
      )
      if (down !== undefined) {
        yield { kind: bridgeDown, subject, message: `It is not connected: ${down.failure}`, since: down.since }
      }
      const stall = connections.find(({ stall }) => stall !== undefined)?.stall
      if (stall !== undefined) {
        yield { kind: bridgeStalled, subject, message: `It makes no progress: ${stall.reason}.`, since: stall.since }
      }
      if (nearlyFull.length > 0) yield { kind: bridgeQueueNearlyFull, subject, message: "Its queue is nearly full." }
    }
  }
}]
