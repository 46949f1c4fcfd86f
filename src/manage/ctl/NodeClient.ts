// The typed client of the management API for one node: a local one on the sockets of its workers, or that of --url,
// which responds for its whole cluster. The subcommands of `emqttd ctl` use it through subcommand.ts.
// A request that fails prints its reason and ends the command, with 69 if the node cannot be reached.
import { Array, Console, Context, Effect } from "effect"
import { HttpClient, HttpClientError, HttpClientResponse } from "effect/http"
import { type HttpApi, HttpApiClient, type HttpApiGroup } from "effect/http-api"
import { noNodeHint } from "../../base/platform/installation.ts"
import { isDotName } from "../../base/platform/isDotName.ts"
import { invariant } from "../../base/std/invariant.ts"
import { ExitCode, type ExitWith, exitWith } from "../../base/terminal/Exit.ts"
import type { ApiDefinition, apiOf } from "../Api.ts"
import { timeLimitsOf } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import type { ResourceLists } from "../Resource.ts"
import { leftOutHeader, missingHeader } from "../server/jointResponse.ts"
import { askWorkers, inTime, type MissingWorker, type Worker, WorkersMissing } from "./askWorkers.ts"
import { exitFor, RemoteFailed } from "./RemoteFailed.ts"
import { checked, overHttp, type RemoteNode } from "./remoteNode.ts"
import { withProgress } from "./withProgress.ts"

/** Sends the requests of the call that runs. */
const Transport = Context.Reference<HttpClient.HttpClient>("emqttd/ctl/Transport", {
  defaultValue: () => HttpClient.make(() => Effect.die("a request outside of NodeClient"))
})

type Declared = Awaited<ReturnType<ResourceLists[keyof ResourceLists][number]["loadGroup"]>>

/** As in `defineApi`, the groups with the same identifier become one. */
type Joined<Id extends string = Declared["identifier"]> = Id extends string
  ? HttpApiGroup.HttpApiGroup<Id, HttpApiGroup.Endpoints<HttpApiGroup.WithIdentifier<Declared, Id>>>
  : never

const makeApi = (api: HttpApi.Constraint, baseUrl: string) =>
  HttpApiClient.makeWith(api as ReturnType<typeof apiOf<Joined>>, {
    baseUrl,
    httpClient: HttpClient.makeWith<never, never, HttpClientError.HttpClientError, never>(
      (request) => Transport.use((transport) => Effect.flatMap(request, transport.execute)),
      Effect.succeed
    )
  })

type ApiClient = Effect.Success<ReturnType<typeof makeApi>>

interface Request {
  readonly params?: object
}

type Endpoints = Record<string, (request?: Request) => Effect.Effect<unknown, unknown>>

/** The client of Effect would throw if a parameter of the path is "." or "..". */
const refuseDotNames = (api: ApiClient): ApiClient => {
  for (const endpoints of Object.values<object>(api) as Array<Endpoints>) {
    for (const [key, send] of Object.entries(endpoints)) {
      endpoints[key] = (request) => {
        const name: string | undefined = Object.values(request?.params ?? {}).find(isDotName)
        return name === undefined
          ? send(request)
          : Effect.fail(new Invalid({ message: `the name "${name}" does not fit into the address of a request` }))
      }
    }
  }
  return api
}

export type ApiCall<A, E> = (api: ApiClient) => Effect.Effect<A, E>

export class NodeClient {
  /** The address of a remote node. */
  readonly url: string | undefined
  /** The workers that have not responded so far. Each of them is named on stderr once. */
  readonly missingWorkers: Array<MissingWorker> = []
  readonly workers: Array.NonEmptyReadonlyArray<Worker>
  readonly remote: RemoteNode | undefined
  private readonly definition: ApiDefinition
  /** All requests share it, because it takes long to make one from the definition of the API. */
  private readonly api: Effect.Effect<ApiClient>

  /** A local node has one socket for each worker. */
  constructor(definition: ApiDefinition, node: RemoteNode | Array.NonEmptyReadonlyArray<string>) {
    this.definition = definition
    this.remote = "url" in node ? node : undefined
    this.url = this.remote?.url
    this.workers = Array.map("url" in node ? Array.of(node.url) : node, (socket, at) => ({ worker: at + 1, socket }))
    const api = Effect.map(
      makeApi(definition.api, this.url ?? "http://localhost"),
      (made) => refuseDotNames(this.timed(made))
    )
    this.api = Effect.runSync(Effect.cached(api))
  }

  get hasWorkers(): boolean {
    return this.workers.length > 1
  }

  /** Returns one response for the whole node. The endpoint decides which workers are asked. */
  ask<A, E>(call: ApiCall<A, E>): Effect.Effect<A, ExitWith> {
    return Effect.catchTag(this.run(this.workers, call), "WorkersMissing", (error) => this.unavailable(error))
  }

  /** Returns the response of each worker that is there, for subcommands that show or need them one by one. */
  askEachWorker<A, E>(call: ApiCall<A, E>, { needsAll = false } = {}) {
    return Effect.gen({ self: this }, function* () {
      const all = yield* Effect.forEach(this.workers, (one) =>
        this.run([one], call).pipe(
          Effect.map((response) => ({ responses: [{ worker: one.worker, response }], missing: [] })),
          Effect.catchTag("WorkersMissing", ({ missing }) => Effect.succeed({ responses: [], missing }))
        ), { concurrency: "unbounded" })
      const responses = all.flatMap(({ responses }) => responses)
      const missing = all.flatMap(({ missing }) => missing)
      if (!Array.isArrayNonEmpty(responses) || (needsAll && missing.length > 0)) {
        return yield* this.unavailable({ missing })
      }
      yield* this.warnOf(missing)
      return responses
    })
  }

  /** Adds the progress to each request, and the time limit of a remote node. Each local worker has its own limit. */
  private timed(api: ApiClient): ApiClient {
    for (const [group, endpoints] of Object.entries<object>(api) as Array<[string, Endpoints]>) {
      for (const [key, send] of Object.entries(endpoints)) {
        const endpoint = this.definition.api.groups[group]?.endpoints[key]
        invariant(endpoint !== undefined, "the client has only the endpoints of its definition")
        const limits = timeLimitsOf(endpoint)
        endpoints[key] = (request) =>
          withProgress(
            this.remote === undefined ? send(request) : inTime(this.workers[0], limits, send(request)),
            limits
          )
      }
    }
    return api
  }

  private run<A, E>(workers: Array.NonEmptyReadonlyArray<Worker>, call: ApiCall<A, E>) {
    const { socket } = workers[0]
    const over = (transport: HttpClient.HttpClient) =>
      Effect.flatMap(this.api, call).pipe(
        Effect.provideService(Transport, transport),
        Effect.catch((error) => explain(error, socket))
      )
    const { remote } = this
    if (remote === undefined) return over(this.overSockets(workers))
    // A refresh has its own time limit.
    const login = remote.key === undefined ? Effect.catch(remote.findLogin(remote.url), exitFor) : Effect.undefined
    return Effect.flatMap(login, (found) => Effect.flatMap(overHttp(remote, found), over))
  }

  private overSockets(workers: ReadonlyArray<Worker>): HttpClient.HttpClient {
    return HttpClient.make((request, url) => {
      const { body, headers, method } = request
      return askWorkers(this.definition, workers, {
        method,
        url,
        headers,
        limits: this.definition.timeLimitsAt(method, url.pathname),
        body: body._tag === "Uint8Array" ? body.body : noBytes
      }).pipe(
        Effect.tap(({ missing }) => this.warnOf(missing)),
        Effect.map(({ response }) => HttpClientResponse.fromWeb(request, response)),
        Effect.tap((response) => needsCheck(response) ? checked("the node", response) : Effect.void),
        Effect.mapError((cause) =>
          new HttpClientError.HttpClientError({ reason: new HttpClientError.TransportError({ request, cause }) })
        )
      )
    })
  }

  private warnOf(missing: ReadonlyArray<MissingWorker>): Effect.Effect<void> {
    return Effect.forEach(missing, ({ reason, worker }) => {
      if (this.missingWorkers.some((known) => known.worker === worker)) return Effect.void
      this.missingWorkers.push({ worker, reason })
      return Console.error(`emqttd: ${reason}`)
    }, { discard: true })
  }

  private unavailable({ missing }: Pick<WorkersMissing, "missing">): Effect.Effect<never, ExitWith> {
    const isStopped = missing.length === this.workers.length && missing.every(({ isAway }) => isAway)
    const [{ socket }] = this.workers
    const reasons = isStopped
      ? [`no node responds on ${socket}. ${noNodeHint(socket)}`]
      : missing.map(({ reason }) => reason)
    return exitWith(ExitCode.Unavailable, reasons.map((reason) => `emqttd: ${reason}`))
  }
}

/** The HTTP server refuses a request that is too large before it knows the endpoint, so none declares these statuses. */
const tooLarge: ReadonlySet<number> = new Set([413, 414, 431])

const needsCheck = ({ headers, status }: HttpClientResponse.HttpClientResponse): boolean =>
  missingHeader in headers || leftOutHeader in headers || tooLarge.has(status)

const noBytes = new Uint8Array(0)

/** Ends the command for every error but missing workers. */
const explain = (error: unknown, address: string): Effect.Effect<never, ExitWith | WorkersMissing> => {
  if (error instanceof Invalid || error instanceof NotFound || error instanceof Refused) {
    return exitWith(ExitCode.Refused, error.message.split("\n").map((line) => `emqttd: ${line}`), error._tag)
  }
  const cause = error instanceof HttpClientError.HttpClientError && error.reason._tag === "TransportError"
    ? error.reason.cause
    : error
  if (cause instanceof WorkersMissing) return Effect.fail(cause)
  if (cause instanceof RemoteFailed) return exitFor(cause)
  return exitWith(ExitCode.Refused, [`emqttd: the node on ${address} did not respond as expected: ${String(error)}`])
}
