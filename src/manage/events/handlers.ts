// Reads the latest events of clients, oldest first, with sentences for people and times of the system clock.
import { Effect } from "effect"
import type { RecordedEvent } from "../../metrics/ClientEvents.ts"
import { describeEvent } from "../../metrics/describeEvent.ts"
import type { Handlers } from "../server/Handlers.ts"
import { type ManagedNode, nodeName } from "../server/ManagedNode.ts"
import type { ClientEvent, EventsApi } from "./api.ts"

export const handlers: Handlers<typeof EventsApi> = (node) => ({
  ofClient: ({ params }) => Effect.succeed({ node: nodeName(node), events: clientEvents(node, params.clientId) }),
  ofAddress: ({ params }) => Effect.succeed({ node: nodeName(node), events: addressEvents(node, params.address) })
})

/** The client may be offline, or the broker may have refused it. */
export const clientEvents = (node: ManagedNode, clientId: string): ReadonlyArray<ClientEvent> =>
  rowsOf(node, node.services.log.history.ofClient(clientId))

/** Returns the events of connections that had no client id yet. */
export const addressEvents = (node: ManagedNode, address: string): ReadonlyArray<ClientEvent> =>
  rowsOf(node, node.services.log.history.ofAddress(address))

const rowsOf = ({ services: { scheduler: { clock } } }: ManagedNode, events: ReadonlyArray<RecordedEvent>) =>
  events.map(({ at, info, times, until }): ClientEvent => {
    const { by, event, peer, reason, reasonCode, topic } = info
    return {
      at: clock.toSystemTime(at),
      until: clock.toSystemTime(until),
      times,
      event,
      message: describeEvent(info, times),
      ...(peer === undefined ? {} : { peer }),
      ...(reason === undefined ? {} : { reason }),
      ...(reasonCode === undefined ? {} : { reason_code: reasonCode }),
      ...(topic === undefined ? {} : { topic }),
      ...(by === undefined ? {} : { by })
    }
  })
