// The endpoints for the MQTT listeners.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sumOf } from "../../base/std/collections.ts"
import { type All, everyone, merged, missing } from "../combining.ts"
import { changeByName, declared, group } from "../endpoint.ts"

export const ListenerStatus = Schema.Struct({
  name: Schema.String,
  type: Schema.String,
  address: Schema.String,
  /** The port in use, even if the setting is 0 and the system chose the port. */
  port: Schema.Int,
  state: Schema.Literals(["running", "stopped"]),
  connections: Schema.Int,
  max_connections: Schema.Int
})
export type ListenerStatus = typeof ListenerStatus.Type

export const combinedListeners = (all: All<ReadonlyArray<ListenerStatus>>): ReadonlyArray<ListenerStatus> =>
  all[0].map((first) => {
    const same = all.flatMap((listeners) => listeners.filter(({ name }) => name === first.name))
    return {
      ...first,
      state: same.every(({ state }) => state === "running") ? "running" : first.state,
      connections: sumOf(same, ({ connections }) => connections),
      max_connections: sumOf(same, ({ max_connections }) => max_connections)
    }
  })

const ListenerFailures = Schema.Struct({
  failures: Schema.Array(Schema.Struct({ listener: Schema.String, node: Schema.String, reason: Schema.String })),
  missing
})
export type ListenerFailures = typeof ListenerFailures.Type

export const ListenersApi = group("listeners", {
  prefix: "/api/v1/listeners",
  summary: "Listeners",
  description: "The addresses on which MQTT clients connect."
}, [
  HttpApiEndpoint.get("list", "/", { success: Schema.Array(ListenerStatus) }).pipe(declared({
    summary: "List the MQTT listeners",
    description: "Returns address, state and number of clients of each listener.",
    combining: merged("workers", combinedListeners, { addsMissing: false })
  })),
  HttpApiEndpoint.get("failures", "/failures", { success: ListenerFailures }).pipe(declared({
    summary: "List the listeners that have failed",
    description: "Returns each listener that a node could not open or change, with the node and the reason.",
    combining: merged<ListenerFailures>("members", (all) => ({ failures: all.flatMap(({ failures }) => failures) }))
  })),
  HttpApiEndpoint.post("start", "/:name/start", changeByName).pipe(declared({
    summary: "Open a listener",
    description: "Also opens a listener that the settings disable.",
    combining: everyone("workers")
  })),
  HttpApiEndpoint.post("stop", "/:name/stop", changeByName).pipe(declared({
    summary: "Close a listener",
    description: "Disconnects its clients. The listener stays closed until it is opened again or the node restarts.",
    combining: everyone("workers")
  }))
])
