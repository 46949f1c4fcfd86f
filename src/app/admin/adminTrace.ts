// Starts live traces for the management API. The log names their authors, because a trace shows what clients do.
import { Effect } from "effect"
import type { AdminNode } from "../../admin/AdminNode.ts"
import { Refused } from "../../manage/faults.ts"
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"
import type { ClientEvents } from "../../metrics/ClientEvents.ts"
import { Tracer } from "../../trace/Tracer.ts"
import { logChange } from "./logChange.ts"

/** A trace becomes the follower of `history`. */
export const adminTrace = (services: ConnectionServices, history: ClientEvents): AdminNode["trace"] => {
  const { arena, log, scheduler, wheel } = services
  const tracer = new Tracer({ arena, history, wheel, scheduler })
  return (wishes) =>
    Effect.gen(function* () {
      const stream = tracer.start(wishes)
      if (stream === undefined) {
        return yield* new Refused({
          message:
            `there are ${tracer.size} traces on this node already, and ${wishes.caller.name} has no further share. End one of them first.`
        })
      }
      const { filter: { subject, value }, payload } = wishes
      yield* logChange(log, "trace started", { subject, value, payload })
      return stream
    })
}
