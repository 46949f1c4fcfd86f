// Serves the management API on the admin socket, for `emqttd ctl`, as a child of the supervision tree.
import { Deferred, Effect, Exit } from "effect"
import type { AdminNode } from "../../admin/AdminNode.ts"
import { type AdminSocketUnusable, serveAdmin } from "../../admin/AdminSocket.ts"
import type { Supervisor } from "../../otp/Supervisor.ts"

/** The socket is open when this returns. If the server crashes later, the supervisor opens it again. */
export const startAdmin = Effect.fnUntraced(function* (
  root: Supervisor,
  socketPath: string,
  node: AdminNode
): Effect.fn.Return<void, AdminSocketUnusable> {
  const opened = yield* Deferred.make<void, AdminSocketUnusable>()
  const start = Effect.flatMap(
    Effect.exit(serveAdmin(socketPath, node)),
    (exit) =>
      // A failure of the first attempt ends the start of the broker. Later ones are crashes, after which the supervisor
      // tries again.
      Effect.flatMap(Deferred.done(opened, exit), (isFirst) => isFirst || Exit.isSuccess(exit) ? Effect.never : exit)
  )
  root.startChild({ id: "admin", kind: "worker", restart: "permanent", start })
  yield* Deferred.await(opened)
})
