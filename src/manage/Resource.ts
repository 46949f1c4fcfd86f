// Declares a resource of the management API: its endpoints in api.ts, and their handlers in handlers.ts.
// A declaration loads nothing by itself. Only a server loads the handlers, so `emqttd ctl` stays small.
import type { HttpApiGroup } from "effect/http-api"
import type { ResourceApi } from "./endpoint.ts"
import type { Handlers } from "./server/Handlers.ts"
import type { NodeParts } from "./server/NodeParts.ts"

export interface Resource<Group = HttpApiGroup.Constraint> {
  /** /docs shows the resources in this order. */
  readonly position: number
  /** Groups with the same identifier become one group. */
  readonly loadGroup: () => Promise<Group>
  /** `handlers` runs once for each node, so it may keep state. */
  readonly loadHandlers: () => Promise<{ readonly handlers: (node: NodeParts) => object }>
}

/** Each feature adds the type of its list of resources. The client of `emqttd ctl` takes its types from here. */
export interface ResourceLists {}

/** The export of an api.ts that `group` has made. */
type ApiIn<Module> = Extract<Module[keyof Module], ResourceApi>

export const resource = <Module extends object>(
  position: number,
  loadApi: () => Promise<Module>,
  loadHandlers: () => Promise<{ readonly handlers: NoInfer<Handlers<ApiIn<Module>, NodeParts>> }>
): Resource<ApiIn<Module>["group"]> => ({
  position,
  loadGroup: async () => Object.values(await loadApi()).find(isApi)?.group as ApiIn<Module>["group"],
  loadHandlers
})

const isApi = (exported: unknown): exported is ResourceApi => Object.hasOwn(Object(exported), "group")
