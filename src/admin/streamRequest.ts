// Answers `GET /api/v1/messages`: subscribes, and then sends the messages as long as the client reads them.
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import { eventStream } from "../web/eventStream.ts"
import type { AdminMessages } from "./AdminNode.ts"
import type { CallerFacts } from "../manage/Caller.ts"
import { refused, statusOf } from "./publishRequest.ts"

export const streamRequest = async (
  request: Request,
  caller: CallerFacts,
  messages: AdminMessages
): Promise<Response> => {
  const { searchParams } = new URL(request.url)
  const filters = searchParams.getAll("topic")
  if (filters.length === 0) {
    return refused(400, { reasonCode: ReasonCode.TopicFilterInvalid, message: "topic=FILTER is missing" })
  }
  const opened = await messages.subscribe({ filters, retained: searchParams.get("retained") === "true" }, caller)
  if ("fault" in opened) return refused(statusOf(opened.fault.reasonCode), opened.fault)
  if (request.signal.aborted) opened.close()
  return eventStream(opened, (request.headers.get("accept") ?? "").includes("application/x-ndjson"), request.signal)
}
