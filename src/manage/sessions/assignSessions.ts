// Gives sessions to another user, or to a later user of the same name. The access rules of that user apply when its
// client resumes a session.
import { Effect } from "effect"
import { nameError } from "../../access/users/nameError.ts"
import { forgetRights } from "../../broker/session/access/applyRules.ts"
import { deletedUserOf, setUser } from "../../broker/session/access/sessionHolder.ts"
import { changeOwner } from "../../broker/session/charges.ts"
import type { Session } from "../../broker/session/Session.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { Invalid } from "../errors.ts"
import { Scope } from "../Scope.ts"
import { changedNothing, commitChange } from "../server/Handlers.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import type { Assignment } from "./api.ts"
import { SessionSteps } from "./SessionSteps.ts"

/** The cost of one step (otp/inSlices.ts). */
const cost = { look: 1, assign: 20 }

export const assignSessions = Effect.fnUntraced(function* (
  node: Parts<"auditLog" | "journal" | "log" | "scheduler" | "sessions">,
  scope: Scope,
  { client_id: clientId, to, user_name: userName }: Assignment
) {
  const error = (clientId ?? userName) === undefined ? "expected client_id or user_name" : nameError(to)
  if (error !== undefined) return yield* new Invalid({ message: error })
  const from = userName === undefined ? undefined : scope.qualified(userName)
  const matches = (session: Session): boolean =>
    !session.isFinished && (from === undefined || from === (deletedUserOf(session) ?? session.userName))
  const assigned = { sessions: 0, messages: 0 }
  const assign = (session: Session): void => {
    if (!matches(session)) return
    assigned.sessions++
    assigned.messages += session.pending
    assignSession(session, to)
  }
  const steps = new SessionSteps()
  const candidates = clientId === undefined ? scope.sessions(node) : [node.sessions.ofClient(scope.idOf(clientId))]
  yield* runInSlices(node, function* () {
    for (const session of candidates) {
      const isDue = session !== undefined && scope.has(session.clientId) && matches(session)
      if (isDue) steps.add(session, assign)
      yield isDue ? cost.assign : cost.look
    }
  })
  yield* steps.done
  const fields = { client_id: clientId && scope.idOf(clientId), user_name: from, to: scope.qualified(to), ...assigned }
  yield* assigned.sessions === 0 ? changedNothing : commitChange(node, "sessions assigned to a user", fields)
  return assigned
})

const assignSession = (session: Session, to: string): void => {
  const tenant = tenantOfSession(session.clientId)
  const name = new Scope(tenant).qualified(to)
  const isOther = session.userName !== name || deletedUserOf(session) !== undefined
  if (isOther) session.dismiss(ReasonCode.AdministrativeAction, "its session was given to another user")
  if (session.isFinished) return
  if (isOther) forgetRights(session)
  setUser(session, name)
  if (tenant === undefined) changeOwner(session, `user ${name}`)
  session.save()
}
