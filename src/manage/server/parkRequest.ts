// Bounds the HTTP requests that wait for a device, and parks them. They then take no slot from requests that work.
import { takePark } from "../../broker/http/parking.ts"
import { admitsPrincipal, shareOf } from "../../broker/http/principalLimits.ts"
import { harmlessLimit } from "../../metrics/generalAlerts.ts"
import type { Principal } from "../Principal.ts"
import type { Parts } from "./NodeParts.ts"

/** A waiting request takes about 35 KB of memory, and one open file. */
const maxWaiting = 10_000

/** Each waiting request has a socket. It may take this part of the open files that MQTT clients leave free. */
const partOfFreeFiles = 2 / 3

/** Returns the refusal if the principal has no room. Call it before the request changes anything. */
export const parkRequest = (
  { counters, log, overload, requestLimits: { waiting } }: Parts<"counters" | "log" | "overload" | "requestLimits">,
  request: Request,
  principal: Principal
): Response | undefined => {
  const park = takePark(request)
  if (park === undefined) return undefined
  const share = shareOf(principal)
  const byFiles = Math.floor((overload.openFiles.connections - overload.connections) * partOfFreeFiles)
  const { isMemoryHigh } = overload
  if (!isMemoryHigh && admitsPrincipal(waiting, share, Math.max(0, Math.min(maxWaiting, byFiles)))) {
    const count = (amount: number) => {
      waiting.add(share.name, amount)
      overload.parkedRequests = waiting.total
    }
    count(1)
    park(() => count(-1))
    return undefined
  }
  const limit = isMemoryHigh
    ? "node.memory_high_watermark"
    : byFiles < maxWaiting
    ? "open files (ulimit -n)"
    : `${maxWaiting} waiting requests`
  counters.http_requests_refused_total++
  const fields = { caller: principal.name, limit }
  log.about(principal.name, "warning", "HTTP request refused: too many wait", fields, harmlessLimit)
  const message = `${principal.name} has no room for a further request that waits. The limit is: ${limit}`
  return Response.json({ _tag: "HttpFault", message }, { status: 503, headers: { "retry-after": "1" } })
}
