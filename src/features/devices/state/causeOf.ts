// Finds the cause of a disconnect or a refusal from the codes of the connection's `Ending`.
import { crashedEnding, endedFor, withoutDisconnect } from "../../../broker/connection/Phase.ts"
import type { EventInfo } from "../../../metrics/ClientEvents.ts"
import { ReasonCode, type RefusalCause } from "../../../mqtt/ReasonCode.ts"
import type { Cause } from "./causes.ts"

const forCodes = (cause: Cause, ...names: ReadonlyArray<keyof typeof ReasonCode>) =>
  names.map((name) => [endedFor(ReasonCode[name], "").because, cause] as const)

const byEnding = new Map<string, Cause>([
  ["normal", "clean_disconnect"],
  [withoutDisconnect.because, "connection_lost"],
  [crashedEnding.because, "broker_unavailable"],
  ...forCodes("keep_alive_missed", "KeepAliveTimeout"),
  ...forCodes("taken_over", "SessionTakenOver"),
  ...forCodes("kicked", "AdministrativeAction"),
  ...forCodes("login_expired", "MaximumConnectTime"),
  ...forCodes("wrong_password", "BadUserNameOrPassword"),
  ...forCodes("not_authorized", "NotAuthorized", "BadAuthenticationMethod", "ClientIdentifierNotValid"),
  ...forCodes("banned", "Banned"),
  ...forCodes("limit_reached", "QuotaExceeded", "MessageRateTooHigh", "ConnectionRateExceeded", "PacketTooLarge"),
  ...forCodes("broker_unavailable", "ServerUnavailable", "ServerBusy", "UseAnotherServer"),
  ...forCodes("broker_stopped", "ServerShuttingDown"),
  ...forCodes("node_left", "ServerMoved"),
  ...forCodes("unknown", "UnspecifiedError", "ImplementationSpecificError")
])

/** All other reason codes reject a packet. */
export const causeOfEnd = (because: string): Cause => byEnding.get(because) ?? "protocol_error"

const byRefusal: Record<RefusalCause, Cause> = {
  unknown_user: "unknown_login",
  unknown_client_id: "unknown_login",
  no_user_name: "no_login",
  no_password: "no_login",
  wrong_password: "wrong_password",
  no_scram_keys: "not_authorized",
  authenticator_failed: "broker_unavailable",
  paused: "login_paused"
}

export const causeOfRefusal = ({ because, blame, cause }: EventInfo): Cause => {
  if (cause !== undefined) return byRefusal[cause]
  if (blame === "broker") return "broker_unavailable"
  const found = because === undefined ? "unknown" : causeOfEnd(because)
  // The broker is busy only for this client, such as with too many logins that wait.
  return found === "broker_unavailable" && blame === "client" ? "limit_reached" : found
}
