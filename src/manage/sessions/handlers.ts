// Lists, shows and ends sessions. It reads plain values. A change runs in the turn of the session.
import { Effect } from "effect"
import { shownId } from "../../config/sessionIds.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { SteadyClock } from "../../otp/SteadyClock.ts"
import type { Session } from "../../session/Session.ts"
import { secondsOf, showClient } from "../clients/handlers.ts"
import { type NotFound, refuse, type Refused } from "../errors.ts"
import { commitChange, type Handlers, orNotFound } from "../server/Handlers.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"
import { atMost, pageResponse } from "../server/pageResponse.ts"
import type { ListedSession, SessionsApi } from "./api.ts"

export const handlers: Handlers<typeof SessionsApi> = (node) => ({
  list: ({ query }) => {
    const { clock } = node.services.scheduler
    const { connected, sort, user_name } = query
    return pageResponse(node, "sessions", query, () => ({
      entries: atMost(node.sessions.clientCount, node.sessions.ofClients()),
      nameOf: ({ clientId }) => shownId(clientId),
      keyOf: sort === "owed" ? ({ owed }) => owed : sort === "expires_at"
        // Cursors are JSON, which has no Infinity.
        ? ({ details }) => Math.min(clock.toSystemTime(details.expiresAt), Number.MAX_SAFE_INTEGER)
        : undefined,
      matches: (session) =>
        !session.isFinished &&
        (connected === undefined || isConnected(session) === (connected === "true")) &&
        (user_name === undefined || session.userName === user_name),
      rowOf: (session) => sessionRow(session, clock)
    }))
  },
  show: ({ params: { clientId } }) => showClient(node, clientId, noSession(clientId)),
  end: Effect.fnUntraced(function* ({ params: { clientId } }) {
    const session = yield* findSession(node, clientId)
    const batch = yield* askSession<number>((respond) => {
      session.command({ _tag: "Step", run: () => respond(session.forget()) })
      session.command({
        _tag: "End",
        reasonCode: ReasonCode.AdministrativeAction,
        reason: "ended by the administrator"
      })
    })
    yield* commitChange(node, "session ended by the administrator", { client_id: clientId }, batch)
  })
})

export const noSession = (clientId: string): string => `client ${clientId} has no session on this node`

export const findSession = ({ sessions }: ManagedNode, clientId: string): Effect.Effect<Session, NotFound> => {
  const session = sessions.ofClient(clientId)
  return orNotFound(session?.isFinished ? undefined : session, noSession(clientId))
}

/** `emqttd ctl` waits at most ten seconds for a response. */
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

const sessionRow = (session: Session, clock: SteadyClock): ListedSession => {
  const { expiresAt } = session.details
  return {
    client_id: shownId(session.clientId),
    user_name: session.userName ?? null,
    connected: isConnected(session),
    stored: session.durable !== null,
    expiry_seconds: secondsOf(session.expiryMillis),
    expires_at: expiresAt === Infinity ? null : clock.toSystemTime(expiresAt),
    subscriptions: session.subscriptions?.size ?? 0,
    owed: session.owed
  }
}
