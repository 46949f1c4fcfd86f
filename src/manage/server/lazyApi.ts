// Loads the code of the management API at its first request, in stages. The broker serves its clients between them.
import { Array as Arrays } from "effect"
import { setTimeout as sleep } from "node:timers/promises"
import type { ApiHandler } from "../Principal.ts"
import type { ManagedNode } from "./ManagedNode.ts"
import type { UnknownFields } from "./webHandler.ts"

/** Pauses before and after `load`, so the broker can read its sockets and respond. */
export const loadStage = async <A>(load: () => Promise<A>): Promise<A> => {
  await sleep(2)
  const loaded = await load()
  await sleep(2)
  return loaded
}

const resourcesInStage = 4

let loadedDefinition: Promise<void> | undefined

/** Loads the library for HTTP APIs, and then the resources. All resources at once would take 40 ms. */
export const loadDefinition = (): Promise<void> =>
  loadedDefinition ??= (async () => {
    const [{ resources }] = await loadStage(() => Promise.all([import("../resources.ts"), import("../endpoint.ts")]))
    for (const some of Arrays.chunksOf(resources, resourcesInStage)) {
      await loadStage(() => Promise.all(some.map(({ loadGroup }) => loadGroup())))
    }
    await loadStage(() => import("../Api.ts"))
  })()

export const lazyApi = (node: ManagedNode, unknownFields: UnknownFields): ApiHandler => {
  const load = async () => {
    await loadDefinition()
    const { webHandler } = await loadStage(() => import("./webHandler.ts"))
    return webHandler(node, unknownFields)
  }
  let loaded: Promise<ApiHandler> | undefined
  return async (request, principal) => (await (loaded ??= load()))(request, principal)
}
