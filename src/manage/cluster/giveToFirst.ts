// Offers state to one receiver after the other, until one has taken it.
import { Effect } from "effect"
import type { RequestResult } from "../../cluster/requests/PeerRequests.ts"

/** Fails with the reason of the last receiver. */
export const giveToFirst = Effect.fnUntraced(function* (
  receivers: ReadonlyArray<string>,
  ask: (peer: string) => Promise<RequestResult<unknown>>
) {
  let message = "no other member stays"
  for (const peer of receivers) {
    const result = yield* Effect.promise(() => ask(peer))
    if ("response" in result) return
    message = `${peer}: ${result.reason}`
  }
  return yield* Effect.fail({ message })
})
