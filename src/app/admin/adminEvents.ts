// Reads the latest events of clients for the management API, with sentences for people and times of the system clock.
import type { AdminNode } from "../../admin/AdminNode.ts"
import type { ClientEvent } from "../../admin/eventsApi.ts"
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"
import type { RecordedEvent } from "../../metrics/ClientEvents.ts"
import { describeEvent } from "../../metrics/describeEvent.ts"

export const adminEvents = (
  { log: { history }, scheduler: { clock } }: Pick<ConnectionServices, "log" | "scheduler">
): Pick<AdminNode, "events" | "addressEvents"> => {
  const shown = ({ at, facts, times, until }: RecordedEvent): ClientEvent => {
    const { by, event, peer, reason, reasonCode, topic } = facts
    return {
      at: clock.toSystemTime(at),
      until: clock.toSystemTime(until),
      times,
      event,
      message: describeEvent(facts, times),
      ...(peer === undefined ? {} : { peer }),
      ...(reason === undefined ? {} : { reason }),
      ...(reasonCode === undefined ? {} : { reason_code: reasonCode }),
      ...(topic === undefined ? {} : { topic }),
      ...(by === undefined ? {} : { by })
    }
  }
  return {
    events: (clientId) => history.ofClient(clientId).map(shown),
    addressEvents: (address) => history.ofAddress(address).map(shown)
  }
}
