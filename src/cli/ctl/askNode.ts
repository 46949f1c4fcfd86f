// Sends requests of `emqttd ctl` to a node or its workers. They go over the socket file of the management API, or over
// HTTP to the node of --url. That node answers for its workers and its cluster. `ask` needs the answer of one worker.
// `askThere` asks all workers and accepts missing answers. `askEach` needs an answer from every worker.
// Invariant: if the node cannot be reached, the command prints one line and exits with 69.
import { Context, Data, Effect } from "effect"
import { HttpClient, HttpClientError, HttpClientResponse } from "effect/http"
import { HttpApiClient } from "effect/http-api"
import { Api } from "../../manage/Api.ts"
import { Invalid, NotFound, Refused } from "../../manage/faults.ts"
import { adminSocketPath } from "../../manage/server/socket.ts"
import type { Settings } from "../../config/Settings.ts"
import { workerDirectory, workersFile } from "../../config/workerSettings.ts"
import { readDataFile } from "../../platform/dataFiles.ts"
import { requestHttpSocket } from "../../http/requestHttpSocket.ts"
import { SocketFileFailed } from "../../platform/unixSocket.ts"
import { ExitCode, type ExitWith, exitWith } from "../Exit.ts"
import { overHttp, RemoteFailed, type RemoteNode } from "./remoteNode.ts"

export interface Target {
  /** The path of the socket file, or the URL of a remote node. */
  readonly socket: string
  readonly remote?: RemoteNode
  readonly json: boolean
  /** The sockets of the node's other workers, from the second on. */
  readonly others?: ReadonlyArray<string>
  /** The number of the worker, if the target is one worker of a node. */
  readonly worker?: number
}

const patienceMillis = 10_000

export const socketOf = (settings: Settings): Effect.Effect<string, ExitWith> => {
  const path = adminSocketPath(settings)
  return path === undefined
    ? exitWith(ExitCode.Unavailable, [
      `emqttd: this node has no management socket, because admin.socket is empty or the system is Windows`
    ])
    : Effect.succeed(path)
}

const workersIn = (dataDir: string): number => {
  try {
    return Number(readDataFile(workersFile(dataDir)) ?? 1)
  } catch {
    // If this fails, the socket of the first worker is not readable either, and that error names the reason.
    return 1
  }
}

/** Returns the sockets of the node's workers from the second on. A node without workers has none. */
export const otherSockets = (settings: Settings): ReadonlyArray<string> => {
  const { dataDir } = settings.node
  const workers = workersIn(dataDir)
  return Array.from({ length: Math.max(0, Math.min(256, workers) - 1) }, (_, index) => index + 2).flatMap((worker) =>
    adminSocketPath({ ...settings, node: { ...settings.node, dataDir: workerDirectory(dataDir, worker) } }) ?? []
  )
}

/** The socket file to which a request goes. */
const SocketPath = Context.Reference<string>("emqttd/ctl/SocketPath", { defaultValue: () => "" })

const overSocket = HttpClient.make((request, url, _signal, fiber) => {
  const path = fiber.getRef(SocketPath)
  const { body, headers, method } = request
  const bytes = body._tag === "Uint8Array" ? { body: body.body } : {}
  return requestHttpSocket(path, url, { method, headers: { ...headers }, ...bytes }).pipe(
    Effect.map((response) => HttpClientResponse.fromWeb(request, response)),
    Effect.mapError((cause) =>
      new HttpClientError.HttpClientError({
        reason: new HttpClientError.TransportError({ request, cause, description: cause.message })
      })
    )
  )
})

/** All workers share one client, because it takes long to make one from the definition of the API. */
const localClient = Effect.runSync(
  Effect.cached(HttpApiClient.makeWith(Api, { httpClient: overSocket, baseUrl: "http://localhost" }))
)

const connect = ({ remote }: Target) =>
  remote === undefined
    ? localClient
    : Effect.flatMap(overHttp(remote), (httpClient) => HttpApiClient.makeWith(Api, { httpClient, baseUrl: remote.url }))

export type NodeClient = Effect.Success<ReturnType<typeof connect>>

/** A node or a worker did not answer. `reason` is one line. */
class Unreached extends Data.TaggedError("Unreached")<{
  readonly reason: string
  /** True if nothing listens on the socket, so no request was sent. */
  readonly isAway: boolean
}> {}

const causeOf = (error: unknown): unknown =>
  error instanceof HttpClientError.HttpClientError && error.reason._tag === "TransportError"
    ? error.reason.cause
    : undefined

/** Returns undefined if the node did answer, but in a form that this version does not understand. */
const whyUnreached = ({ socket: path, worker }: Target, error: unknown): Unreached | undefined => {
  const cause = causeOf(error)
  if (!(cause instanceof SocketFileFailed)) return undefined
  if (cause.code !== "ENOENT" && cause.code !== "ECONNREFUSED") {
    return new Unreached({ reason: `cannot reach the node: ${cause.message}`, isAway: false })
  }
  const reason = worker === undefined
    ? noNode(path)
    : `worker ${worker} of the node does not answer on ${path}. It is starting, or restarting after a crash: see the log.`
  return new Unreached({ reason, isAway: true })
}

/** Returns the error message for a socket on which no node listens. */
const noNode = (path: string): string =>
  `no node answers on ${path}. Start it, or name its data directory with --data or its socket with --socket.`

const askOne = <A, E>(
  target: Target,
  question: (client: NodeClient) => Effect.Effect<A, E>
): Effect.Effect<A, ExitWith | Unreached> =>
  connect(target).pipe(
    Effect.flatMap(question),
    Effect.provideService(SocketPath, target.socket),
    Effect.catch((error): Effect.Effect<never, ExitWith | Unreached> => {
      if (error instanceof Invalid || error instanceof NotFound || error instanceof Refused) {
        return exitWith(ExitCode.Refused, [`emqttd: ${error.message}`], error._tag)
      }
      const cause = causeOf(error)
      if (cause instanceof RemoteFailed) return exitWith(cause.exitCode, [`emqttd: ${cause.message}`], cause.tag)
      const unreached = whyUnreached(target, error)
      if (unreached !== undefined) return unreached
      return exitWith(ExitCode.Refused, [
        `emqttd: the node on ${target.socket} did not answer as expected: ${String(error)}`
      ])
    }),
    Effect.timeoutOrElse({
      duration: patienceMillis,
      orElse: () => {
        const reason = `the node on ${target.socket} did not answer within ${patienceMillis / 1000} seconds`
        return new Unreached({ reason, isAway: false })
      }
    })
  )

/** Returns a target for each worker in order, or the node itself if it has no workers. */
const workersOf = ({ others = [], ...target }: Target): ReadonlyArray<Target> =>
  others.length === 0
    ? [target]
    : [target.socket, ...others].map((socket, index) => ({ ...target, socket, worker: index + 1 }))

const nobody = (target: Target, faults: ReadonlyArray<Unreached>) => {
  const all = faults.every(({ isAway }) => isAway) ? [noNode(target.socket)] : faults.map(({ reason }) => reason)
  return exitWith(ExitCode.Unavailable, all.map((line) => `emqttd: ${line}`))
}

/** Asks the first worker that is reachable. Use it for answers that are the same in all workers. */
export const ask = <A, E>(
  target: Target,
  question: (client: NodeClient) => Effect.Effect<A, E>
): Effect.Effect<A, ExitWith> =>
  Effect.gen(function* () {
    const faults: Array<Unreached> = []
    for (const worker of workersOf(target)) {
      const asked = yield* Effect.result(askOne(worker, question))
      if (asked._tag === "Success") return asked.success
      if (asked.failure._tag === "ExitWith") return yield* asked.failure
      faults.push(asked.failure)
      // This worker may have carried out the request, so no other one gets it.
      if (!asked.failure.isAway) break
    }
    return yield* nobody(target, faults)
  })

export interface Answer<A> {
  /** The worker's number, from 1 on. */
  readonly worker: number
  readonly answer: A
}

export interface Missing {
  readonly worker: number
  /** The reason why there is no answer, in one line. */
  readonly reason: string
}

export interface Answers<A> {
  /** The answers are in the order of the workers' numbers. A node without workers has one answer. */
  readonly there: readonly [Answer<A>, ...Array<Answer<A>>]
  readonly missing: ReadonlyArray<Missing>
}

/** Asks all workers. Fails only if none answers. */
export const askThere = <A, E>(
  target: Target,
  question: (client: NodeClient) => Effect.Effect<A, E>
): Effect.Effect<Answers<A>, ExitWith> =>
  Effect.gen(function* () {
    const all = yield* Effect.forEach(workersOf(target), (one) => Effect.result(askOne(one, question)), {
      concurrency: "unbounded"
    })
    const answers: Array<Answer<A>> = []
    const faults: Array<Unreached> = []
    const missing: Array<Missing> = []
    for (const [index, asked] of all.entries()) {
      const worker = index + 1
      if (asked._tag === "Success") answers.push({ worker, answer: asked.success })
      else if (asked.failure._tag === "ExitWith") return yield* asked.failure
      else {
        faults.push(asked.failure)
        missing.push({ worker, reason: asked.failure.reason })
      }
    }
    const [first, ...rest] = answers
    if (first === undefined) return yield* nobody(target, faults)
    return { there: [first, ...rest], missing }
  })

/**
 * Asks all workers. If one does not answer, the others have still carried out the request, and the command exits with
 * 69.
 */
export const askEach = <A, E>(
  target: Target,
  question: (client: NodeClient) => Effect.Effect<A, E>
): Effect.Effect<readonly [A, ...Array<A>], ExitWith> =>
  Effect.gen(function* () {
    const { missing, there: [first, ...rest] } = yield* askThere(target, question)
    if (missing.length > 0) {
      return yield* exitWith(ExitCode.Unavailable, missing.map(({ reason }) => `emqttd: ${reason}`))
    }
    return [first.answer, ...rest.map(({ answer }) => answer)]
  })
