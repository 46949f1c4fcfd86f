// The typed client of the management API for one node: a local one on the sockets of its workers, or that of --url,
// which responds for its whole cluster. The subcommands of `emqttd ctl` use it through subcommand.ts.
// A request that fails prints its reason and ends the command, with 69 if the node cannot be reached.
import { Array, Console, Context, Effect } from "effect"
import { HttpClient, HttpClientError, HttpClientResponse } from "effect/http"
import { type HttpApi, HttpApiClient, type HttpApiGroup } from "effect/http-api"
import { noNodeHint } from "../../base/platform/installation.ts"
import { isDotName } from "../../base/platform/isDotName.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { invariant } from "../../base/std/invariant.ts"
import { ExitCode, type ExitWith, exitWith } from "../../base/terminal/Exit.ts"
import { type ApiDefinition, type apiOf, defineApi } from "../Api.ts"
import { timeLimitsOf } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import type { Resource, ResourceLists } from "../Resource.ts"
import { leftOutHeader, missingHeader } from "../server/jointResponse.ts"
import { askWorkers, inTime, type MissingWorker, nameOfWorker, type Worker, WorkersMissing } from "./askWorkers.ts"
import { exitFor, RemoteFailed } from "./RemoteFailed.ts"
import { checked, overHttp, type RemoteNode } from "./remoteNode.ts"
import { withProgress } from "./withProgress.ts"

/** Sends the requests of the call that runs. It gets the definition that has their endpoint. */
const Transport = Context.Reference<(definition: ApiDefinition) => HttpClient.HttpClient>("emqttd/ctl/Transport", {
  defaultValue: () => () => HttpClient.make(() => Effect.die("a request outside of NodeClient"))
})

type Declared = Awaited<ReturnType<ResourceLists[keyof ResourceLists][number]["loadGroup"]>>

/** As in `defineApi`, the groups with the same identifier become one. */
type Joined<Id extends string = Declared["identifier"]> = Id extends string
  ? HttpApiGroup.HttpApiGroup<Id, HttpApiGroup.Endpoints<HttpApiGroup.WithIdentifier<Declared, Id>>>
  : never

type ApiClient = HttpApiClient.Client<Joined>

interface Request {
  readonly params?: object
}

type Send = (request?: Request) => Effect.Effect<unknown, unknown>

/** An object that makes each of its fields at the first use. */
const lazyFields = <A extends object>(make: (name: string) => A): object => {
  const made = new Map<string, A>()
  return new Proxy({}, { get: (_, name: string) => getOrInsert(made, name, () => make(name)) })
}

type Groups = ReadonlyArray<Pick<Resource, "loadGroup">>

/** Loads the resources up to the one with this endpoint. To load all would take most of the time of a command. */
const definitionWith = async (resources: Groups, group: string, endpoint: string): Promise<ApiDefinition> => {
  for (const { loadGroup } of resources) {
    const loaded = await loadGroup()
    if (loaded.identifier === group && endpoint in loaded.endpoints) return defineApi([loaded])
  }
  throw new Error(`the API has no endpoint ${group}.${endpoint}`)
}

export type ApiCall<A, E> = (api: ApiClient) => Effect.Effect<A, E>

export class NodeClient {
  /** The address of a remote node. */
  readonly url: string | undefined
  /** The workers that have not responded so far. Each of them is named on stderr once. */
  readonly missingWorkers: Array<MissingWorker> = []
  readonly workers: Array.NonEmptyReadonlyArray<Worker>
  readonly remote: RemoteNode | undefined
  private readonly resources: Groups
  private readonly api = lazyFields((group) => lazyFields((name) => this.endpoint(group, name))) as ApiClient

  /** A local node has one socket for each worker. */
  constructor(resources: Groups, node: RemoteNode | Array.NonEmptyReadonlyArray<string>) {
    this.resources = resources
    this.remote = "url" in node ? node : undefined
    this.url = this.remote?.url
    this.workers = Array.map("url" in node ? Array.of(node.url) : node, (socket, at) => ({ worker: at + 1, socket }))
  }

  get hasWorkers(): boolean {
    return this.workers.length > 1
  }

  /** False for the name of a member of the cluster, which a list of the whole cluster has. */
  isNameOfWorker(node: string | undefined): boolean {
    return this.workers.some((worker) => nameOfWorker(worker) === node)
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
  private endpoint(group: string, name: string): Send {
    const make = Effect.gen({ self: this }, function* () {
      const definition = yield* Effect.promise(() => definitionWith(this.resources, group, name))
      const declared = definition.api.groups[group]?.endpoints[name]
      invariant(declared !== undefined, "a definition has the endpoint for which it was loaded")
      const limits = timeLimitsOf(declared)
      const made: unknown = yield* HttpApiClient.endpoint(
        definition.api as HttpApi.Constraint as ReturnType<typeof apiOf<Joined>>,
        {
          group: group as "node",
          endpoint: name as "status",
          baseUrl: this.url ?? "http://localhost",
          httpClient: HttpClient.makeWith<never, never, HttpClientError.HttpClientError, never>(
            (request) => Transport.use((transport) => Effect.flatMap(request, transport(definition).execute)),
            Effect.succeed
          )
        }
      )
      const send = made as Send
      return (request?: Request) =>
        withProgress(this.remote === undefined ? send(request) : inTime(this.workers[0], limits, send(request)), limits)
    })
    const once = Effect.runSync(Effect.cached(make))
    return (request) => {
      // The client of Effect would throw if a parameter of the path is "." or "..".
      const dots: string | undefined = Object.values(request?.params ?? {}).find(isDotName)
      return dots === undefined
        ? Effect.flatMap(once, (send) => send(request))
        : Effect.fail(new Invalid({ message: `the name "${dots}" does not fit into the address of a request` }))
    }
  }

  private run<A, E>(workers: Array.NonEmptyReadonlyArray<Worker>, call: ApiCall<A, E>) {
    const { socket } = workers[0]
    const over = (transport: typeof Transport.Service) =>
      Effect.suspend(() => call(this.api)).pipe(
        Effect.provideService(Transport, transport),
        Effect.catch((error) => explain(error, socket))
      )
    const { remote } = this
    if (remote === undefined) return over((definition) => this.overSockets(definition, workers))
    // A refresh has its own time limit.
    const login = remote.key === undefined ? Effect.catch(remote.findLogin(remote.url), exitFor) : Effect.undefined
    return Effect.flatMap(login, (found) => Effect.flatMap(overHttp(remote, found), (client) => over(() => client)))
  }

  private overSockets(definition: ApiDefinition, workers: ReadonlyArray<Worker>): HttpClient.HttpClient {
    return HttpClient.make((request, url) => {
      const { body, headers, method } = request
      return askWorkers(definition, workers, {
        method,
        url,
        headers,
        limits: definition.timeLimitsAt(method, url.pathname),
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
