// Reads the time span of a request.
import { Effect } from "effect"
import { parseTime } from "../broker/stream/streamFilter.ts"
import { Invalid } from "./errors.ts"
import type { Parts } from "./server/NodeParts.ts"

export type SpanQuery = { readonly [Name in "since" | "until"]?: string | undefined }

/** By the broker's clock. */
export type Span = Record<"since" | "until", number>

export const spanOf = Effect.fnUntraced(
  function* ({ scheduler }: Parts<"scheduler">, query: SpanQuery) {
    const { clock } = scheduler
    const span: Span = { since: -Infinity, until: Infinity }
    for (const name of ["since", "until"] as const) {
      const text = query[name]
      if (text === undefined) continue
      const time = parseTime(text, clock.toSystemTime(scheduler.refresh()))
      if (time === undefined) {
        const message = `${name}: expected an age such as 1h or an ISO time, not ${JSON.stringify(text)}`
        return yield* new Invalid({ message })
      }
      span[name] = clock.fromSystemTime(time)
    }
    return span
  }
)
