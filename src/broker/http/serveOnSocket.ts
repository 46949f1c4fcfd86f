// Serves HTTP on a socket file that only its owner can open. The admin socket is such a file.
import { Effect, type Scope } from "effect"
import { tcp } from "../../base/platform/runtimeTcp.ts"
import type { ListenFailed } from "../../base/platform/Tcp.ts"
import { listenPrivately } from "../../base/platform/unixSocket.ts"
import type { HttpLimits } from "./HttpConnection.ts"
import { HttpServer } from "./HttpServer.ts"
import { allowParking, takePark } from "./parking.ts"
import { socketBodies } from "./socketBodies.ts"

const owner = { name: "owner", role: "administrator" }

const limits: HttpLimits = {
  isFixed: true,
  maxConnections: 128,
  maxRequests: 128,
  maxHeaderBytes: 16 * 1024,
  maxBodyBytes: 1024 * 1024,
  largeBodies: socketBodies,
  maxBodyMemoryBytes: 128 * 1024 * 1024,
  requestMillis: 10_000,
  idleMillis: 5_000,
  // An operator may leave a trace in a pager for days. No timer can wait longer than this.
  sendMillis: 2 ** 31 - 1,
  closeMillis: 5_000
}

/** Listens until the scope ends. The handler must turn its defects into responses, because this server has no log. */
export const serveOnSocket = Effect.fnUntraced(function* (
  path: string,
  handler: (request: Request) => Promise<Response>
): Effect.fn.Return<void, ListenFailed, Scope.Scope> {
  const server = new HttpServer({
    isEncrypted: false,
    // A command goes on to its end when the operator stops waiting for it.
    handler: (request) =>
      handler(allowParking(new Request(request, { signal: new AbortController().signal }), takePark(request))),
    recognize: () => owner
  }, { limits, prefix: "", trustForwardedFor: false, admits: () => true })
  yield* Effect.addFinalizer(() => Effect.sync(() => server.closeAll()))
  yield* listenPrivately(tcp, path, server)
})
