// Refuses a bridge of this broker or cluster that has connected to it with MQTT 5. Each of its messages would carry the
// mark of this broker and be dropped, while the bridge looked connected. A client that only claims to be such a bridge
// is refused too, and gains nothing.
import { ownBridgeAdvice } from "../../config/bridgeWarnings.ts"
import { markName } from "../../mqtt/bridgeMark.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { Refusal } from "../Refusal.ts"
import type { ConnectAttempt } from "./ConnectAttempt.ts"

export const checkOwnBridge = ({ connect, connection }: ConnectAttempt): Refusal | undefined => {
  const claimed = connect.userProperties.find(([name]) => name === markName)?.[1]
  if (claimed === undefined || !connection.services.router.marks.isOwnName(claimed)) return undefined
  const reason = `the bridge has reached its own broker or cluster, and ${ownBridgeAdvice}`
  return { reasonCode: ReasonCode.UseAnotherServer, reason }
}
