// Finds members by DNS: the addresses of a name (A, AAAA), as a headless service of Kubernetes provides them, or the
// targets of an SRV name. A response replaces the previous one completely. A failed query changes nothing.
import { Effect, Result } from "effect"
import { lookup, resolveSrv } from "node:dns/promises"
import { errorMessage } from "../base/std/errors.ts"
import { type NodeAddress, nodeAddressOf } from "../config/sections/cluster.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import { clusterTrouble } from "./alerts.ts"
import { keyOf } from "./links/Dialer.ts"

/** Limit of addresses for one name. Further ones are ignored. */
const maxAddresses = 1_000

const isService = (name: string): boolean => /^_[^.]+\._tcp\./.test(name)

const asked = async (name: string): Promise<ReadonlyArray<NodeAddress>> => {
  if (isService(name)) return (await resolveSrv(name)).map(({ name, port }) => ({ host: name, port }))
  const { host, port } = nodeAddressOf(name) ?? { host: name, port: 0 }
  return (await lookup(host, { all: true })).map(({ address }) => ({ host: address, port }))
}

export const discover = (name: string): Effect.Effect<ReadonlyArray<NodeAddress>, string> =>
  Effect.tryPromise({ try: async () => (await asked(name)).slice(0, maxAddresses), catch: errorMessage })

export interface Discovered {
  readonly added: ReadonlyArray<NodeAddress>
  readonly gone: ReadonlyArray<NodeAddress>
}

/** Queries the name regularly and reports changes. */
export const discovering = Effect.fnUntraced(function* (
  name: string,
  intervalMillis: number,
  log: EventLog,
  changed: (found: Discovered) => void,
  ask: (name: string) => Effect.Effect<ReadonlyArray<NodeAddress>, string> = discover
): Effect.fn.Return<never> {
  let known = new Map<string, NodeAddress>()
  let lastError = ""
  while (true) {
    const result = yield* Effect.result(ask(name))
    if (Result.isSuccess(result)) {
      lastError = ""
      const found = new Map(result.success.map((address) => [keyOf(address), address]))
      const added = [...found].filter(([key]) => !known.has(key)).map(([, address]) => address)
      const gone = [...known].filter(([key]) => !found.has(key)).map(([, address]) => address)
      known = found
      if (added.length > 0 || gone.length > 0) changed({ added, gone })
    } else if (result.failure !== lastError) {
      lastError = result.failure
      log.warning("cluster: discovery failed, trying again", { name, reason: lastError }, clusterTrouble)
    }
    yield* Effect.sleep(intervalMillis)
  }
})
