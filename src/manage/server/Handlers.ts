// The type of the file handlers.ts of each resource, and the steps that many handlers take.
// Each change has a line in the log and in the audit log, with its author. Its response comes when it is on disk.
import { Context, Effect, type Scope } from "effect"
import { HttpRouter, type HttpServerRequest } from "effect/http"
import type { HttpApiEndpoint } from "effect/http-api"
import { increment } from "../../base/std/collections.ts"
import type { LogFields } from "../../metrics/EventLog.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"
import { isInMinority } from "../cluster/ClusteredNode.ts"
import { declarationOf, type ResourceApi } from "../endpoint.ts"
import { NotFound, Refused } from "../errors.ts"
import { Author, CurrentPrincipal } from "../Principal.ts"
import { type Parts, showsPayloads } from "./NodeParts.ts"

/** The scope ends when the response is sent. */
type Services = CurrentPrincipal | HttpServerRequest.HttpServerRequest | Scope.Scope

/** A `raw` handler reads the body of its request itself. */
export type Handler<E extends HttpApiEndpoint.Constraint> =
  | HttpApiEndpoint.Handler<E, never, Services>
  | { readonly raw: HttpApiEndpoint.HandlerRaw<E, never, Services> }

/** `Needs` are the `Parts` of the node that the handlers use. */
export type Handlers<Api extends ResourceApi, Needs> = (node: Needs) => {
  readonly [Name in keyof Api["group"]["endpoints"]]: Handler<Api["group"]["endpoints"][Name]>
}

/** Fails with 404 and this message if the value is undefined. */
export const orNotFound = <A>(value: A | undefined, message: string): Effect.Effect<A, NotFound> =>
  value === undefined ? new NotFound({ message }) : Effect.succeed(value)

/** Fails with 404 and this message if the change returns false. */
export const changedOrNotFound = <E>(
  change: Effect.Effect<boolean, E>,
  message: string
): Effect.Effect<void, E | NotFound> =>
  Effect.flatMap(change, (isFound) => isFound ? Effect.void : new NotFound({ message }))

export const maySeePayloads = (node: Parts<"currentSettings">): Effect.Effect<boolean, never, CurrentPrincipal> =>
  CurrentPrincipal.useSync(({ role }) => showsPayloads(node, role))

/** For a request that changes nothing. The limit of equal lines does not apply. */
export const logRequest = (
  { log }: Parts<"log">,
  message: string,
  fields: LogFields = {}
): Effect.Effect<void> => Author.useSync((by) => log.always("info", message, { ...fields, by }))

/** The number of changes that the present request has made, by their message. */
const ChangeCounts = Context.Reference<Map<string, number> | undefined>("emqttd/manage/ChangeCounts", {
  defaultValue: () => undefined
})
/** One request must not displace the older entries of the audit log. One further entry counts the rest. */
const maxEntriesOfKind = 5

/** `isDue` is true until the present request has its entry in the audit log, or says that it has changed nothing. */
const AuditDuty = Context.Reference("emqttd/manage/AuditDuty", { defaultValue: () => ({ isDue: false }) })

/** For a dry run, and for a request that has found nothing to change. */
export const changedNothing: Effect.Effect<void> = AuditDuty.useSync((duty) => void (duty.isDue = false))

/**
 * Surrounds each handler. If it makes a change without an entry in the audit log, the entry is the summary of its
 * endpoint and the parameters of its path. Body and query stay out, because they may hold secrets.
 * The audit log is bounded, so only administrators get entries.
 */
export const audited = Effect.fnUntraced(
  function* <A, E, R>(
    node: Parts<"auditLog" | "log">,
    endpoint: HttpApiEndpoint.Top,
    handler: Effect.Effect<A, E, R>
  ) {
    const { summary, unaudited } = declarationOf(endpoint)
    const { role } = yield* CurrentPrincipal
    const { params } = yield* HttpRouter.RouteContext
    const duty = { isDue: endpoint.method !== "GET" && unaudited === undefined && role === "administrator" }
    const audit = () => duty.isDue ? logChange(node, summary, params) : Effect.void
    return yield* Effect.provideService(handler, AuditDuty, duty).pipe(
      Effect.tap(audit),
      Effect.tapError((error) => error instanceof Refused && error.code === "not_on_disk" ? audit() : Effect.void)
    )
  }
)

export const auditChange = Effect.fnUntraced(function* (node: Parts<"auditLog">, message: string, fields: LogFields) {
  const duty = yield* AuditDuty
  duty.isDue = false
  const counts = yield* ChangeCounts
  if (counts !== undefined) increment(counts, message)
  if ((counts?.get(message) ?? 0) <= maxEntriesOfKind) yield* node.auditLog.add(yield* Author, message, fields)
})

/**
 * For a request that may make many changes, such as an import. The first ones of each kind get entries in the audit log,
 * and one entry counts the others. So the request cannot displace the former entries.
 */
export const auditInBulk = <A, E, R>(
  node: Parts<"auditLog">,
  request: Effect.Effect<A, E, R>
): Effect.Effect<A, E, R> =>
  Effect.suspend(() => {
    const counts = new Map<string, number>()
    const auditOthers = Effect.gen(function* () {
      for (const [message, count] of counts) {
        if (count > maxEntriesOfKind) yield* auditChange(node, message, { more_in_request: count - maxEntriesOfKind })
      }
    })
    return Effect.ensuring(Effect.provideService(request, ChangeCounts, counts), auditOthers)
  })

export const logChange = (
  node: Parts<"auditLog" | "log">,
  message: string,
  fields: LogFields = {}
): Effect.Effect<void> => Effect.andThen(logRequest(node, message, fields), auditChange(node, message, fields))

/** If this fails, the change is still in force, but a crash now would lose it. The administrator is told so. */
export const awaitDisk = (
  { journal }: Parts<"journal">,
  batch = journal.barrier()
): Effect.Effect<void, Refused> =>
  Effect.mapError(
    awaitBatch(journal, batch),
    ({ message }) =>
      new Refused({ message: `the change is in force but not on disk yet: ${message}`, code: "not_on_disk" })
  )

/** The last step of a change that adds or removes something. By default it waits for all batches so far. */
export const commitChange = (
  node: Parts<"auditLog" | "journal" | "log">,
  message: string,
  fields: LogFields,
  batch?: number
) => Effect.andThen(logChange(node, message, fields), () => awaitDisk(node, batch))

/**
 * Decides if this node may change the records that all nodes share, such as stored settings, users and access rules.
 */
export const notWritableBecause = (
  { catchUp, clusteredNode, currentSettings }: Parts<"catchUp" | "clusteredNode" | "currentSettings">
): string | undefined => {
  if (catchUp.closedBecause !== undefined) return `Changes are refused, because ${catchUp.closedBecause}.`
  if (clusteredNode === undefined || currentSettings.cluster.minority !== "refuse") return undefined
  if (!isInMinority(clusteredNode)) return undefined
  return `This node sees no majority of its cluster, and cluster.minority is "refuse". Make the change on another node.`
}

export const requireWritable = (
  node: Parts<"catchUp" | "clusteredNode" | "currentSettings">
): Effect.Effect<void, Refused> =>
  Effect.suspend(() => {
    const message = notWritableBecause(node)
    return message === undefined ? Effect.void : new Refused({ message, code: "cannot_apply" })
  })
