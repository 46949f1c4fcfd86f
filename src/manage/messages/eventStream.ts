// Writes the messages of a subscription as an endless response: server-sent events, or one JSON object per line for
// `accept: application/x-ndjson`. Backpressure: the next messages are taken when the client has read the former ones,
// so a slow client fills no memory.
import { Buffer } from "node:buffer"
import { payloadFields, propertyFields } from "./messageFields.ts"
import type { StreamEntry, StreamReader } from "./openStream.ts"

/** After this time without a message the client gets an empty comment, so that proxies keep the connection. */
export const heartbeatMillis = 15_000

export const eventStream = (stream: StreamReader, asLines: boolean, signal: AbortSignal): Response => {
  const write = asLines ? lineOf : eventOf
  const heartbeat = Buffer.from(asLines ? "\n" : ":\n\n")
  let isOver = false
  const close = () => {
    isOver = true
    stream.close()
  }
  signal.addEventListener("abort", close, { once: true })
  const body = new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      const entries = await stream.read(heartbeatMillis)
      if (isOver) return
      controller.enqueue(entries.length === 0 ? heartbeat : Buffer.from(entries.map(write).join("")))
      if (entries.at(-1)?._tag !== "End") return
      close()
      controller.close()
    },
    cancel: close
  }, { highWaterMark: 0 })
  return streamResponse(body, asLines ? "application/x-ndjson" : "text/event-stream")
}

export const streamResponse = (body: ReadableStream<Uint8Array>, contentType: string): Response =>
  new Response(body, {
    headers: {
      "content-type": contentType,
      "transfer-encoding": "chunked",
      "cache-control": "no-store",
      // Without this header, nginx collects the events before it passes them on.
      "x-accel-buffering": "no"
    }
  })

const lineOf = (entry: StreamEntry): string => `${JSON.stringify(dataOf(entry))}\n`

const eventOf = (entry: StreamEntry): string => {
  const name = entry._tag === "Message" ? "" : `event: ${entry._tag === "Dropped" ? "dropped" : "end"}\n`
  return `${name}data: ${JSON.stringify(dataOf(entry))}\n\n`
}

const dataOf = (entry: StreamEntry): object => {
  if (entry._tag === "Dropped") return { dropped: entry.count }
  if (entry._tag === "End") return { end: entry.reason }
  const { payload, properties, qos, retain, time, topic } = entry
  return {
    topic,
    ...payloadFields(payload),
    qos,
    retain,
    time,
    ...(properties !== null && { properties: propertyFields(properties) })
  }
}
