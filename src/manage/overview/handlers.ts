// Returns the load that LoadRecorder.ts has recorded, and with what findConcerns.ts finds.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import type { Handlers } from "../server/Handlers.ts"
import { recordersOf } from "../server/recorders.ts"
import type { OverviewApi } from "./api.ts"
import { findConcerns } from "./findConcerns.ts"

export const handlers: Handlers<typeof OverviewApi> = (node) => ({
  load: () => Effect.succeed(recordersOf(node).load.current),
  // This response bypasses the schema, which would check each of the 1,440 numbers.
  history: () => Effect.succeed(HttpServerResponse.jsonUnsafe(recordersOf(node).load.history)),
  attention: () => Effect.map(findConcerns(node), (concerns) => ({ concerns }))
})
