// Lists, shows, assigns and ends sessions. It reads plain values. A change runs in the turn of the session.
import { Effect } from "effect"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import { endInStore } from "../../broker/session/life/end.ts"
import type { Session } from "../../broker/session/Session.ts"
import { shownId } from "../../config/sessionIds.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { secondsOf, showClient } from "../clients/handlers.ts"
import { Invalid, type NotFound, refuse, type Refused } from "../errors.ts"
import type { Cost, Preview } from "../preview/schemas.ts"
import { deletionOf } from "../preview/asOf.ts"
import { exceeds, previewOf } from "../preview/Preview.ts"
import { previewed } from "../preview/previewChange.ts"
import { LeavingMembers } from "../queues/LeavingMembers.ts"
import { type Scope, scopeOf } from "../Scope.ts"
import { changedNothing, commitChange, type Handlers, orNotFound } from "../server/Handlers.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import { pageResponse } from "../server/pageResponse.ts"
import type { DeletionQuery, ListedSession, SessionsApi, SessionsDeleted } from "./api.ts"
import { assignSessions } from "./assignSessions.ts"
import { SessionSteps } from "./SessionSteps.ts"

type Needs = Parts<
  | "auditLog"
  | "builtIn"
  | "currentSettings"
  | "journal"
  | "listeners"
  | "log"
  | "scheduler"
  | "sessions"
  | "trafficWatch"
>

export const handlers: Handlers<typeof SessionsApi, Needs> = (node) => ({
  list: Effect.fnUntraced(function* ({ query }) {
    const scope = yield* scopeOf(node, query)
    const { clock } = node.scheduler
    const { sort } = query
    return yield* pageResponse(node, "sessions", query, () => ({
      entries: scope.sessions(node),
      nameOf: ({ clientId }) => scope.position(clientId),
      searchedOf: ({ clientId }) => shownId(clientId),
      keyOf: sort === "owed" ? ({ pending }) => pending : sort === "expires_at"
        // Cursors are JSON, which has no Infinity.
        ? ({ details }) => Math.min(clock.toSystemTime(details.expiresAt), Number.MAX_SAFE_INTEGER)
        : undefined,
      matches: matching(node, query),
      rowOf: (session) => sessionRow(scope, session, clock)
    }))
  }),
  show: ({ params: { clientId }, query }) =>
    Effect.flatMap(scopeOf(node, query), (scope) => showClient(node, scope, clientId, noSession(clientId))),
  end: Effect.fnUntraced(function* ({ params: { clientId }, query }) {
    const id = (yield* scopeOf(node, query)).idOf(clientId)
    const session = yield* findSession(node, id)
    const previewNow = () =>
      previewOf([
        ...costsOfEnding({ sessions: 1, connected: Number(isConnected(session)), messages: session.pending }),
        new LeavingMembers().add(session).cost
      ])
    if (query.dry_run === "true") return yield* previewed(query, previewNow(), Effect.void)
    // No message can come between the count and the end.
    const { batch, preview } = yield* askSession<{ batch?: number; preview: Preview }>((respond) =>
      session.command({
        _tag: "Step",
        run: () => {
          const preview = previewNow()
          if (query.confirm !== undefined && exceeds(preview, query.confirm)) return respond({ preview })
          respond({ batch: endInStore(session, "administrator"), preview })
          session.terminate(ReasonCode.AdministrativeAction, endedByAdministrator)
        }
      })
    )
    const fields = { client_id: id, messages: preview.deletes }
    return yield* previewed(query, preview, commitChange(node, "session ended by the administrator", fields, batch))
  }),
  assign: ({ payload, query }) =>
    Effect.uninterruptible(Effect.flatMap(scopeOf(node, query), (scope) => assignSessions(node, scope, payload))),
  // A deletion outlasts the time limit of its request, so that it is complete and audited.
  endAll: ({ query }) => Effect.uninterruptible(endMatching(node, query))
})

const endedByAdministrator = "ended by the administrator"

const costsOfEnding = (ended: Pick<SessionsDeleted, "connected" | "messages" | "sessions">): ReadonlyArray<Cost> => [
  { effect: "deletes", of: "sessions", count: ended.sessions, detail: "with all subscriptions" },
  { effect: "deletes", of: "queued_messages", count: ended.messages, detail: "that are still to be delivered" },
  { effect: "disconnects", of: "clients", count: ended.connected, detail: "" }
]

type Filter = Omit<DeletionQuery, "as_of" | "dry_run">

/** With `asOf`, a session does not match if its client has come or gone since that time. */
const matching = ({ scheduler }: Parts<"scheduler">, filter: Filter, asOf?: number) => {
  const { connected, offline_for_seconds, prefix = "", user_name } = filter
  const leftBy = offline_for_seconds === undefined
    ? undefined
    : (asOf ?? scheduler.refresh()) - offline_for_seconds * 1000
  return (session: Session): boolean =>
    !session.isFinished &&
    (asOf === undefined || (session.client?.connectedAt ?? session.leftAt) <= asOf) &&
    (connected === undefined || isConnected(session) === (connected === "true")) &&
    (user_name === undefined || session.userName === user_name) &&
    (leftBy === undefined || (session.usage.connections === 0 && session.leftAt <= leftBy)) &&
    (prefix === "" || shownId(session.clientId).startsWith(prefix))
}

const endMatching = Effect.fnUntraced(function* (node: Needs, { as_of, dry_run, ...filter }: DeletionQuery) {
  const { connected, offline_for_seconds, prefix = "", user_name } = filter
  if (prefix === "" && [connected, offline_for_seconds, user_name].every((value) => value === undefined)) {
    return yield* new Invalid({ message: "expected a filter: offline_for_seconds, user_name, prefix or connected" })
  }
  const { isDryRun, mark: [asOf], preview } = yield* deletionOf(node, { as_of, dry_run }, [node.scheduler.refresh()])
  const scope = yield* scopeOf(node, filter)
  const { ended, members } = yield* endEach(node, scope, matching(node, filter, asOf), isDryRun)
  const fields = { ...filter, sessions: ended.sessions, messages: ended.messages }
  yield* isDryRun || ended.sessions === 0
    ? changedNothing
    : commitChange(node, "sessions ended by the administrator", fields)
  const costs = [...costsOfEnding(ended), members.cost, members.costWithOtherNodes]
  return { dry_run: isDryRun, ...ended, preview: preview(...costs) }
})

/** The cost of one step (otp/inSlices.ts). */
const cost = { look: 1, end: 40 }

const endEach = Effect.fnUntraced(
  function* (
    node: Parts<"scheduler" | "sessions">,
    scope: Scope,
    matches: (session: Session) => boolean,
    isDryRun: boolean
  ) {
    // A leaving or outdated session holds messages for a client that has connected to another node.
    const isDue = (session: Session) => matches(session) && !session.isLeaving && session.inCluster?.isOutdated !== true
    const ended = { sessions: 0, connected: 0, messages: 0 }
    const members = new LeavingMembers()
    const end = (session: Session): void => {
      // The client may have returned before the turn of its session.
      if (!isDue(session)) return
      members.add(session)
      ended.sessions++
      ended.messages += session.pending
      if (isConnected(session)) ended.connected++
      if (isDryRun) return
      endInStore(session, "administrator")
      session.terminate(ReasonCode.AdministrativeAction, endedByAdministrator)
    }
    const steps = new SessionSteps()
    yield* runInSlices(node, function* () {
      for (const session of scope.sessions(node)) {
        if (session !== undefined && isDue(session)) {
          steps.add(session, end)
          yield cost.end
        } else yield cost.look
      }
    })
    yield* steps.done
    return { ended, members }
  }
)

export const noSession = (id: string): string => `client ${shownId(id)} has no session on this node`

/** `id` comes from `Scope.idOf`. */
export const findSession = ({ sessions }: Parts<"sessions">, id: string): Effect.Effect<Session, NotFound> => {
  const session = sessions.ofClient(id)
  return orNotFound(session?.isFinished ? undefined : session, noSession(id))
}

/** Shorter than any time limit of `emqttd ctl` (timeLimits.ts). */
const longestMillis = 8_000

/** Waits for the response of a session. A session that ends at the same time may give none. */
export const askSession = <A>(ask: (respond: (value: A) => void) => void): Effect.Effect<A, Refused> =>
  Effect.callback<A>((resume) => ask((value) => resume(Effect.succeed(value)))).pipe(
    // The response comes inside the turn of the session. The caller must continue in its own turn.
    Effect.ensuring(Effect.yieldNow),
    Effect.timeoutOrElse({
      duration: longestMillis,
      orElse: () => Effect.fail(refuse("the session has not responded. It may have ended: look again."))
    })
  )

const isConnected = ({ client }: Session): boolean => client !== null && client.accepting

const sessionRow = (scope: Scope, session: Session, clock: SteadyClock): ListedSession => {
  const { expiresAt } = session.details
  return {
    ...scope.client(session.clientId),
    user_name: session.userName ?? null,
    connected: isConnected(session),
    stored: session.durable !== null,
    expiry_seconds: secondsOf(session.expiryMillis),
    expires_at: expiresAt === Infinity ? null : clock.toSystemTime(expiresAt),
    subscriptions: session.subscriptions?.size ?? 0,
    owed: session.pending
  }
}
