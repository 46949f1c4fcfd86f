// Finds the bridges that are not connected, or will soon drop messages.
import type { AlertCheck } from "../../manage/health/AlertCheck.ts"
import { bridgeDown, bridgeQueueNearlyFull } from "./alerts.ts"
import type { Bridges } from "./Bridges.ts"

export const checks: ReadonlyArray<AlertCheck<Bridges>> = [{
  kinds: [bridgeDown, bridgeQueueNearlyFull],
  *find(bridges) {
    for (const { connections, name: subject, nearlyFull } of bridges.list()) {
      const down = connections.find(({ failedAt, state }) =>
        (state === "waiting" || state === "connecting") && failedAt !== undefined
      )
      if (down !== undefined) {
        yield { kind: bridgeDown, subject, message: `It is not connected: ${down.failure}`, since: down.since }
      }
      if (nearlyFull.length > 0) yield { kind: bridgeQueueNearlyFull, subject, message: "Its queue is nearly full." }
    }
  }
}]
