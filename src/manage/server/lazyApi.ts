// Loads the code of the management API at its first request, in stages. The broker serves its clients between them.
import { Array as Arrays } from "effect"
import { setTimeout as sleep } from "node:timers/promises"
import { getOrInsert } from "../../base/std/collections.ts"
import type { ApiDefinition } from "../Api.ts"
import type { Feature } from "../feature/Feature.ts"
import type { NodeApi } from "./NodeApi.ts"
import type { NodeParts } from "./NodeParts.ts"

/** Pauses before and after `load`, so the broker can read its sockets and respond. */
export const loadStage = async <A>(load: () => Promise<A>): Promise<A> => {
  await sleep(2)
  const loaded = await load()
  await sleep(2)
  return loaded
}

const resourcesInStage = 4

/** Loads the library for HTTP APIs, and then the resources. All resources at once would take 40 ms. */
const loadInStages = async (features: ReadonlyArray<Feature>): Promise<ApiDefinition> => {
  const { loadDefinition, resourcesOf } = await loadStage(() => import("../resources.ts"))
  for (const some of Arrays.chunksOf(resourcesOf(features), resourcesInStage)) {
    await loadStage(() => Promise.all(some.map(({ loadGroup }) => loadGroup())))
  }
  return loadStage(() => loadDefinition(features))
}

/** The brokers of one process share the definition. */
const definitions = new Map<ReadonlyArray<Feature>, Promise<ApiDefinition>>()

/** It reads nothing of the node before the first request. */
export const lazyApi = (node: NodeParts): NodeApi => {
  const definition = () => getOrInsert(definitions, node.features, () => loadInStages(node.features))
  const load = async () => {
    await definition()
    const { webHandler } = await loadStage(() => import("./webHandler.ts"))
    return webHandler(node)
  }
  let loaded: Promise<NodeApi["handler"]> | undefined
  return {
    definition,
    handler: async (request, principal) => (await (loaded ??= load()))(request, principal),
    dryRuns: { count: 0 }
  }
}
