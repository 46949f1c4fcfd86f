// Sends one request of `emqttd ctl` to the workers of a local node, and makes one response of theirs. The endpoint
// declares how, and the code that combines the nodes of a cluster does it. A node without workers counts as one worker.
// The last worker passes a change on to the other nodes of the cluster.
// Each worker is asked on its own socket, so ctl also works while the workers have no link to each other.
import { Clock, Context, Data, Effect } from "effect"
import { atOnce } from "../../base/otp/inSlices.ts"
import { permissionHint } from "../../base/platform/installation.ts"
import { invariant } from "../../base/std/invariant.ts"
import { requestHttpSocket } from "../../broker/http/requestHttpSocket.ts"
import type { ApiDefinition } from "../Api.ts"
import { type Combining, everyone } from "../combining.ts"
import { linesType } from "../pages.ts"
import {
  jointResponse,
  leftOutHeader,
  missingHeader,
  readResponse,
  responseOf,
  workersHeader
} from "../server/jointResponse.ts"
import type { JointNodeResponse } from "../server/OtherNodes.ts"
import { jsonOfBody } from "../server/readJsonBody.ts"
import { mayStillHappen, type TimeLimits } from "../timeLimits.ts"
import { Deadline } from "./Deadline.ts"

export interface Worker {
  /** The first worker has the number 1. */
  readonly worker: number
  readonly socket: string
}

export interface MissingWorker {
  readonly worker: number
  /** The reason why there is no response, in one line. */
  readonly reason: string
}

interface Unreached extends MissingWorker {
  /** True if nothing listens on the socket, so no request was sent. */
  readonly isAway: boolean
}

/** The request needs workers that have not responded. */
export class WorkersMissing extends Data.TaggedError("WorkersMissing")<{
  readonly missing: ReadonlyArray<Unreached>
}> {}

interface WorkerRequest {
  readonly method: string
  readonly url: URL
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
  readonly limits: TimeLimits
}

interface Outcome {
  readonly response: Response
  /** The response is made without these workers. */
  readonly missing: ReadonlyArray<MissingWorker>
}

/** The transport to a remote node moves it as the request and the response make progress. */
export const CurrentDeadline = Context.Reference<Deadline | undefined>("emqttd/ctl/CurrentDeadline", {
  defaultValue: () => undefined
})

/** Fails if the worker, or a remote node with its URL as `socket`, does not respond in time. */
export const inTime = <A, E>(
  { socket, worker }: Worker,
  { clientSeconds, isChange }: TimeLimits,
  response: Effect.Effect<A, E>
) => {
  const outcome = isChange ? mayStillHappen : "This request changes nothing."
  const reason = `the node on ${socket} did not respond within ${clientSeconds} seconds. ${outcome}`
  return Clock.clockWith((clock) => {
    const deadline = new Deadline(clientSeconds * 1_000, () => Number(clock.monotonicTimeNanosUnsafe() / 1_000_000n))
    const late: Effect.Effect<never, WorkersMissing> = Effect.suspend(() =>
      deadline.leftMillis > 0
        ? Effect.andThen(Effect.sleep(deadline.leftMillis), late)
        : Effect.fail(new WorkersMissing({ missing: [{ worker, reason, isAway: false }] }))
    )
    return Effect.raceFirst(Effect.provideService(response, CurrentDeadline, deadline), late)
  })
}

const send = ({ socket, worker }: Worker, request: WorkerRequest): Effect.Effect<Response, WorkersMissing> =>
  inTime(
    { socket, worker },
    request.limits,
    Effect.mapError(requestHttpSocket(socket, request.url, request), ({ code, message }) => {
      const isAway = code === "ENOENT" || code === "ECONNREFUSED"
      const reason = isAway
        ? `worker ${worker} of the node does not respond on ${socket}. It is starting, or restarting after a crash: see the log.`
        : `cannot reach the node: ${message}${permissionHint(code, "socket", socket)}`
      return new WorkersMissing({ missing: [{ worker, reason, isAway }] })
    })
  )

/** The first worker that is there responds. */
const askFirst = Effect.fnUntraced(function* (workers: ReadonlyArray<Worker>, request: WorkerRequest) {
  const missing: Array<Unreached> = []
  for (const worker of workers) {
    const sent = yield* Effect.result(send(worker, request))
    if (sent._tag === "Success") return { response: sent.success, missing: [] }
    missing.push(...sent.failure.missing)
    // This worker may have carried out the request, so no other one gets it.
    if (!missing.every(({ isAway }) => isAway)) break
  }
  return yield* new WorkersMissing({ missing })
})

/** It stands for the node in a response that ctl has combined. */
export const nameOfWorker = ({ worker }: Worker): string => `worker ${worker}`

const askTogether = Effect.fnUntraced(function* (
  workers: ReadonlyArray<Worker>,
  request: WorkerRequest,
  combining: Exclude<Combining<unknown>, { readonly _tag: "Alone" }>
) {
  const headers = combining._tag === "Pages" ? { ...request.headers, accept: linesType } : request.headers
  const byName = new Map(workers.map((one) => [nameOfWorker(one), one]))
  const responses = new Map<string, JointNodeResponse>()
  const unreached = new Map<string, ReadonlyArray<Unreached>>()
  const ask = async (node: string) => {
    const worker = byName.get(node)
    invariant(worker !== undefined, "only workers of this node are asked")
    const own = withWorkers({ ...request, headers }, worker === workers.at(-1) ? workers.length : 0)
    const sent = await Effect.runPromise(Effect.result(send(worker, own)))
    if (sent._tag === "Failure") {
      unreached.set(node, sent.failure.missing)
      return { node, reason: "it does not respond" }
    }
    const response = await readResponse(sent.success)
    responses.set(node, response)
    return response
  }
  const joint = yield* Effect.promise(() =>
    jointResponse(combining, {
      ...partsOf(request),
      nodes: [...byName.keys()],
      ask,
      isChange: request.limits.isChange,
      // A client that no responding worker has counts as not found.
      isDead: () => true,
      inSlices: async (work) => atOnce(work())
    })
  )
  // A cluster counts a node that refuses as missing. For ctl its refusal is the response.
  const response = responseOf(joint.missing.flatMap(({ node }) => responses.get(node) ?? [])[0] ?? joint.response)
  // The last worker that has responded knows most about the other nodes.
  const last = [...byName.keys()].flatMap((node) => responses.get(node) ?? []).at(-1)
  for (const name of [missingHeader, leftOutHeader]) {
    const value = last?.headers.find(([key]) => key === name)?.[1]
    if (value === undefined) response.headers.delete(name)
    else response.headers.set(name, value)
  }
  const missing = joint.missing.flatMap(({ node }) => unreached.get(node) ?? [])
  // A change has to reach all workers. For most changes the combined response says so itself, with the status 503.
  const needsAll = response.status === 503 || (combining._tag === "Merged" && request.method !== "GET" && response.ok)
  if (needsAll && missing.length > 0) return yield* new WorkersMissing({ missing })
  // After a refusal the missing workers matter only if one of them may have the client or the user.
  return { response, missing: response.ok || combining._tag === "Holder" || combining._tag === "Anyone" ? missing : [] }
})

const withWorkers = (request: WorkerRequest, count: number): WorkerRequest => ({
  ...request,
  headers: { ...request.headers, [workersHeader]: String(count) }
})

const partsOf = ({ body, url }: WorkerRequest) => ({ query: url.searchParams, body: () => jsonOfBody(body) })

export const askWorkers = (
  { combiningAt, isListOfCluster }: ApiDefinition,
  workers: ReadonlyArray<Worker>,
  request: WorkerRequest
): Effect.Effect<Outcome, WorkersMissing> => {
  const combining = combiningAt(request.method, request.url.pathname)
  if (combining._tag === "Alone" || (combining._tag === "Anyone" && !combining.when(partsOf(request)))) {
    return askFirst(workers, request)
  }
  if (isListOfCluster(request.method, request.url.pathname)) return askFirst(workers, request)
  if (workers.length === 1) return askFirst(workers, withWorkers(request, 1))
  switch (combining._tag) {
    case "Merged":
      // ctl names missing workers by their numbers, and not in the response.
      return askTogether(workers, request, { ...combining, addsMissing: false })
    case "NotWithWorkers":
      // Only ctl can reach all workers while they give up their links.
      return askTogether(workers, request, everyone("workers"))
    default:
      return askTogether(workers, request, combining)
  }
}
