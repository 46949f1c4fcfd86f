// With `authentication.takeover = "same_user"`, only the user of a session may take it over. Plain functions of the
// registry.
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import type { ClientConnection } from "./ClientConnection.ts"

export const isByUser = (connection: ClientConnection): boolean =>
  connection.services.settings.authentication.takeover === "same_user"

export const userOf = (connection: ClientConnection): string | null => connection.subject.userName ?? null

/** `userName` is that of the session. Undefined: an earlier version has stored the session without it. */
export const mayTakeOver = (connection: ClientConnection, userName: string | null | undefined): boolean =>
  !isByUser(connection) || userName === undefined || userName === userOf(connection)

export const refuseOtherUser = (connection: ClientConnection): void => {
  const { counters } = connection.services
  counters.sessions_refused_total++
  counters.takeovers_refused_total++
  connection.post({
    _tag: "Refused",
    reasonCode: ReasonCode.ClientIdentifierNotValid,
    reason: "another user has the session of this client id (authentication.takeover)"
  })
}
