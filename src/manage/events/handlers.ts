// Reads the latest events of clients, oldest first, with sentences for people and times of the system clock.
import { Effect } from "effect"
import { getOrInsert, sumOf } from "../../base/std/collections.ts"
import { shownId } from "../../config/sessionIds.ts"
import type { EventInfo, RecordedEvent } from "../../metrics/ClientEvents.ts"
import { describeEvent } from "../../metrics/describeEvent.ts"
import { KnownDevices } from "../clients/KnownDevices.ts"
import { type Scope, scopeOf, wholeBroker } from "../Scope.ts"
import type { Handlers } from "../server/Handlers.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import type { ClientEvent, EventsApi } from "./api.ts"

type Needs = Parts<"builtIn" | "currentSettings" | "extensions" | "log" | "recorders" | "scheduler">

export const handlers: Handlers<typeof EventsApi, Needs> = (node) => ({
  ofClient: Effect.fnUntraced(function* ({ params: { clientId }, query }) {
    const scope = yield* scopeOf(node, query)
    const id = scope.idOf(clientId)
    const events = clientEvents(node, scope, id)
    const at = events.length > 0 ? 0 : node.extensions.get(KnownDevices)?.find(id)?.lastSeenAt ?? 0
    const seen = at === 0 ? {} : { last_seen_at: node.scheduler.clock.toSystemTime(at) }
    return { node: nodeName(node), events, ...seen }
  }),
  ofAddress: ({ params }) => Effect.succeed({ node: nodeName(node), events: addressEvents(node, params.address) })
})

/** The client may be offline, or the broker may have refused it. */
export const clientEvents = (
  node: Parts<"builtIn" | "log" | "scheduler">,
  scope: Scope,
  id: string
): ReadonlyArray<ClientEvent> => rowsOf(node, scope, node.log.history.ofClient(id))

interface Listed extends Omit<RecordedEvent, "isKept"> {
  readonly clientId?: string
}

const keyOf = ({ by, cause, event, reason, userName }: EventInfo, clientId = ""): string =>
  JSON.stringify([event, reason, cause, by, userName, clientId])

/** Returns the events of connections that had no client id yet, and all refusals that the overview counts. */
export const addressEvents = (
  node: Parts<"builtIn" | "log" | "recorders" | "scheduler">,
  address: string
): ReadonlyArray<ClientEvent> => {
  const refusals = new Map<string, Listed>()
  for (const { address: known, at, clientId, info } of node.recorders.troubles.refused.all) {
    if (known !== address) continue
    const merged = getOrInsert(refusals, keyOf(info, clientId), () => ({ info, clientId, at, until: at, times: 0 }))
    merged.until = at
    merged.times++
  }
  // A refusal without a client id is in both lists, and each list has its own limit. The more complete one counts.
  const kept = Map.groupBy<string, Listed>(node.log.history.ofAddress(address), ({ info }) => keyOf(info))
  for (const [key, merged] of refusals) {
    if (merged.times > sumOf(kept.get(key) ?? [], ({ times }) => times)) kept.set(key, [merged])
  }
  return rowsOf(node, wholeBroker, [...kept.values()].flat().toSorted((one, other) => one.at - other.at))
}

/** An access rule may name others. The topic of a subscription's event is a list of filters. */
const forTenant = (scope: Scope, { by, topic, ...info }: EventInfo): EventInfo => ({
  ...info,
  ...by !== undefined && { by: "the operator's settings" },
  ...topic !== undefined && { topic: topic.split(", ").map((one) => scope.shownFilter(one)).join(", ") }
})

const rowsOf = (
  { builtIn, scheduler: { clock } }: Parts<"builtIn" | "scheduler">,
  scope: Scope,
  events: ReadonlyArray<Listed>
) =>
  events.map(({ at, clientId, info: recorded, times, until }): ClientEvent => {
    const info = scope.isConfined ? forTenant(scope, recorded) : recorded
    const { by, event, peer, reason, reasonCode, topic, userName } = info
    const byText = builtIn.rules.texts.explain(by)
    return {
      at: clock.toSystemTime(at),
      until: clock.toSystemTime(until),
      times,
      event,
      message: (clientId ? `client "${shownId(clientId)}" ` : "") + describeEvent({ ...info, by: byText ?? by }, times),
      ...(peer === undefined ? {} : { peer }),
      ...(reason === undefined ? {} : { reason }),
      ...(reasonCode === undefined ? {} : { reason_code: reasonCode }),
      ...(topic === undefined ? {} : { topic }),
      ...(by === undefined ? {} : { by }),
      ...(byText === undefined ? {} : { by_text: byText }),
      ...(userName === undefined ? {} : { user_name: userName }),
      ...(clientId ? scope.client(clientId) : {})
    }
  })
