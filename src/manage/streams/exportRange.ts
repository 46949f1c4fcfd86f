// Returns all messages of a range as a file. The next messages are read when the client has taken the former ones.
// An incomplete export never looks complete. A header names the nodes that are absent at its start. After any other gap
// the response has all readable messages, but breaks off at its end, and the log says why.
import { Effect, Stream } from "effect"
import { HttpServerResponse } from "effect/http"
import { lossText } from "../../stream/reading/LogSource.ts"
import type { CursorPage } from "../../stream/reading/StreamCursor.ts"
import { CurrentPrincipal } from "../Principal.ts"
import { missingHeaders } from "../server/jointResponse.ts"
import { type ManagedNode, runInSlices } from "../server/ManagedNode.ts"
import type { ExportQuery } from "./api.ts"
import { exportFormats } from "./exportFormats.ts"
import { openRange } from "./openRange.ts"
import { writeMessages } from "./writeMessages.ts"

const messagesAtOnce = 1_000

/** Says what the page lacks that the header has not named. */
const gapOf = ({ losses: [loss], missing }: CursorPage, first: CursorPage): string | undefined => {
  if (loss !== undefined) return `messages of ${loss.node} ${lossText(loss)}`
  const absent = missing.find(({ node }) => !first.missing.some((known) => known.node === node))
  return absent && `${absent.node} does not respond: ${absent.reason}`
}

/** The scope of the request ends with its response, so the cursor stays open while the response is sent. */
export const exportRange = Effect.fnUntraced(
  function* (node: ManagedNode, name: string, query: ExportQuery, appendsGap: boolean) {
    const { format = "jsonl" } = query
    const { contentType, head, line } = exportFormats[format]
    const principal = yield* CurrentPrincipal
    const cursor = yield* openRange(node, name, query)
    const first = yield* cursor.next(messagesAtOnce)
    let reason: string | undefined
    const write = (page: CursorPage) => {
      reason ??= gapOf(page, first)
      return runInSlices(node, () => writeMessages(page.messages, line))
    }
    const finish = Effect.gen(function* () {
      if (reason === undefined) return new Uint8Array(0)
      node.services.log.warning("stream: export broken off", { stream: name, caller: principal.name, reason })
      // A client may discard its unread bytes when the connection breaks. No format has a zero byte.
      return appendsGap ? Buffer.from(`\0${reason}`) : yield* Effect.fail(reason)
    })
    const body = Stream.make(first).pipe(
      Stream.concat(Stream.fromEffectRepeat(Effect.suspend(() => cursor.next(messagesAtOnce)))),
      Stream.takeUntil(({ isAtEnd }) => isAtEnd),
      Stream.mapEffect(write),
      Stream.flattenIterable,
      // An error discards the parts that wait in the response. This part is taken only after all others.
      Stream.concat(Stream.make(new Uint8Array(0))),
      Stream.concat(Stream.fromEffect(finish)),
      Stream.prepend<Uint8Array>([Buffer.from(head)])
    )
    return HttpServerResponse.stream(body, {
      contentType,
      headers: {
        "content-disposition": `attachment; filename="${name}.${format}"`,
        "transfer-encoding": "chunked",
        "cache-control": "no-store",
        ...missingHeaders(first.missing)
      }
    })
  }
)
