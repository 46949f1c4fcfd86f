// Loads the code of the management API at its first request, in stages. The broker serves its clients between them.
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

/** The library for HTTP APIs, the largest resources, and the rest. All resources at once would take 40 ms. */
const definition: ReadonlyArray<() => Promise<unknown>> = [
  () => import("../endpoint.ts"),
  () => Promise.all([import("../accessRules/api.ts"), import("../accounts/api.ts")]),
  () => Promise.all([import("../clients/api.ts"), import("../cluster/api.ts"), import("../config/api.ts")]),
  () => Promise.all([import("../delayed/api.ts"), import("../messages/api.ts"), import("../overview/api.ts")]),
  () => Promise.all([import("../streams/api.ts"), import("../topicTree/api.ts"), import("../trials/api.ts")]),
  () => Promise.all([import("../backups/api.ts"), import("../certificates/api.ts"), import("../dashboard/api.ts")]),
  () => Promise.all([import("../keys/api.ts"), import("../messageRules/api.ts"), import("../sessions/api.ts")]),
  () => Promise.all([import("../store/api.ts"), import("../support/api.ts"), import("../users/api.ts")]),
  () => import("../Api.ts")
]

let loadedDefinition: Promise<void> | undefined

export const loadDefinition = (): Promise<void> =>
  loadedDefinition ??= (async () => {
    for (const stage of definition) await loadStage(stage)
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
