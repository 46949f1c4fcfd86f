// Disconnects clients whose certificate was revoked. Called after certificates were read again.
// Invariant: other clients are not delayed, however many there are.
import { Effect } from "effect"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import type { Listener } from "./Listener.ts"

const atATime = 1_024

export const dropRevoked = Effect.fnUntraced(function* (
  listener: Pick<Listener, "connections" | "currentSettings">,
  revoked: ReadonlySet<string>
) {
  const { authentication } = listener.currentSettings
  if (revoked.size === 0 || authentication.whenRevoked === "keep") return
  let looked = 0
  for (const connection of listener.connections) {
    if (++looked % atATime === 0) yield* Effect.sleep(0)
    const id = connection.socket.peerCertificate?.id
    if (id === undefined || !revoked.has(id)) continue
    const reason = "its certificate was revoked"
    connection.services.counters.connections_revoked_total++
    connection.services.log.warning("client disconnected: not allowed any more", {
      client_id: connection.clientId,
      user_name: connection.subject.userName,
      reason
    })
    const shownReason = "not allowed any more"
    const detail = `${shownReason}: ${reason}`
    connection.post({ _tag: "Close", reasonCode: ReasonCode.NotAuthorized, reason: shownReason, detail })
  }
})
