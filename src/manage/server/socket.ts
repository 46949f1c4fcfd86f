// Serves the management API on a socket file in the data directory, for `emqttd ctl`. Only the owner of the file and
// root can open it. The broker claims the socket before it opens a listener, so two brokers never use one data
// directory.
// A socket file that another process listens on is never removed.
import { Data, Deferred, Effect, Exit, type Scope } from "effect"
import * as path from "node:path"
import type { Supervisor } from "../../base/otp/Supervisor.ts"
import { hasPrivateSockets, inspectSocketPath, probeSocket, removeSocket } from "../../base/platform/unixSocket.ts"
import { serveOnSocket } from "../../broker/http/serveOnSocket.ts"
import type { Settings } from "../../config/Settings.ts"
import { noticeDisplacedFiles } from "../../store/noticeDisplacedFiles.ts"
import { type ApiHandler, ctlPrincipal } from "../Principal.ts"
import type { Parts } from "./NodeParts.ts"

type Needs = Parts<
  | "api"
  | "auditLog"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "engine"
  | "extensions"
  | "isClosing"
  | "listeners"
  | "log"
  | "losses"
  | "monitor"
  | "nodeSettings"
  | "overload"
  | "program"
  | "recorders"
  | "requestLimits"
  | "scheduler"
  | "services"
  | "sessions"
  | "tree"
>

/** The socket cannot be used. The message is one line for the operator. */
export class AdminSocketUnusable extends Data.TaggedError("AdminSocketUnusable")<{ readonly message: string }> {}

/**
 * Returns the path of the socket file. A relative admin.socket starts in the data directory. Returns undefined if the
 * node has no socket.
 */
export const adminSocketPath = ({ admin, node }: Settings): string | undefined =>
  admin.socket === "" || !hasPrivateSockets ? undefined : path.resolve(node.dataDir, admin.socket)

const unusable = ({ message }: { readonly message: string }) =>
  new AdminSocketUnusable({
    message: `admin socket ${message}. Set admin.socket to another path, or to "" for no socket.`
  })

/** For `emqttd check`. A broker may be listening on the socket. */
export const inspectAdminSocket = (settings: Settings): Effect.Effect<void, AdminSocketUnusable> => {
  const socketPath = adminSocketPath(settings)
  return socketPath === undefined
    ? Effect.void
    : Effect.mapError(inspectSocketPath(socketPath, settings.node.dataDir), unusable)
}

/** Removes the socket file of a broker that was killed. Fails if another broker responds on it. */
export const claimAdminSocket = Effect.fn("claimAdminSocket")(function* (
  socketPath: string,
  dataDir: string
): Effect.fn.Return<void, AdminSocketUnusable> {
  const found = yield* Effect.mapError(probeSocket(socketPath), unusable)
  if (found === "alive") {
    return yield* new AdminSocketUnusable({
      message: `another emqttd runs on the data directory ${path.resolve(dataDir)} (it responds on ${socketPath}). ` +
        "Choose another with --data or node.data_dir."
    })
  }
  if (found === "stale") yield* Effect.mapError(removeSocket(socketPath), unusable)
})

/** Serves requests until the scope ends. */
const serveAdmin = (
  socketPath: string,
  node: Needs
): Effect.Effect<void, AdminSocketUnusable, Scope.Scope> =>
  Effect.mapError(
    serveOnSocket(socketPath, asOwner(node)),
    ({ detail }) => unusable({ message: `${socketPath}: ${detail}` })
  )

/** An acknowledgement reaches all nodes, so the lists of alerts have to cover them too. */
const isForAllNodes = ({ method, url }: Request): boolean =>
  method !== "GET" || new URL(url).pathname.startsWith("/api/v1/alerts")

const asOwner = (node: Needs) => {
  const own = node.api.handler
  const api: ApiHandler = async (request, principal) => {
    const nodes = node.clusteredNode?.otherNodes
    if (nodes === undefined) return own(request, principal)
    const { isListOfCluster } = await node.api.definition()
    const isOfCluster = isListOfCluster(request.method, new URL(request.url).pathname)
    if (!isOfCluster && !isForAllNodes(request)) return own(request, principal)
    const { allNodes, withOtherNodes } = await import("./allNodes.ts")
    return (isOfCluster ? allNodes : withOtherNodes)(own, node, nodes)(request, principal)
  }
  const respond = async (request: Request): Promise<Response> => {
    const route = `${request.method} ${new URL(request.url).pathname}`
    // A member gets all stored secrets. So only this socket has a route to invitations.
    if (route === "POST /invite") return (await import("../cluster/invite.ts")).respondToInvite(node, request)
    if (route === "GET /mqtt") return (await import("./ownerConnection.ts")).ownerConnection(node, request)
    // For cli/ctl/quickStatus.ts. A worker knows only a part of the status.
    if (route === "GET /quick-status" && node.services.settings.node.worker === 0) {
      await Effect.runPromise(noticeDisplacedFiles(node.engine, node.services.journal))
      return Response.json((await import("../node/nodeStatus.ts")).nodeStatus(node))
    }
    return api(request, ctlPrincipal)
  }
  return (request: Request) =>
    respond(request).catch((defect: unknown) =>
      Response.json({ _tag: "Failed", message: `the node failed to respond: ${String(defect)}` }, { status: 500 })
    )
}

/** Serves as a child of the supervision tree. The socket is open when this returns, and again after a crash. */
export const startAdmin = Effect.fnUntraced(function* (
  root: Supervisor,
  socketPath: string,
  node: Needs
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
