// Makes a response of bytes. The runtime and the HTTP server each copy a body. Copying megabytes would block the event
// loop. So a large body is streamed, one part in each round of the loop.
import { setImmediate as nextRound } from "node:timers/promises"

const longestWhole = 256 * 1024
const partBytes = 64 * 1024

export const bytesResponse = (bytes: Uint8Array, init: ResponseInit): Response => {
  if (bytes.length <= longestWhole) return new Response(new Uint8Array(bytes), init)
  let sent = 0
  const parts = new ReadableStream<Uint8Array>({
    pull: (controller) => {
      controller.enqueue(bytes.subarray(sent, sent + partBytes))
      sent += partBytes
      return sent < bytes.length ? nextRound() : controller.close()
    }
  })
  const headers = new Headers(init.headers)
  headers.set("transfer-encoding", "chunked")
  return new Response(parts, { ...init, headers })
}
