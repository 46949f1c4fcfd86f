// Writes a page of a long list as JSON, in slices. The schemas of the API would encode the whole page at once and hold
// the event loop. For other nodes it writes lines, which they merge (mergePages.ts).
import { Effect } from "effect"
import { HttpServerRequest, HttpServerResponse } from "effect/http"
import type { Work } from "../../otp/inSlices.ts"
import { sumOf } from "../../std/collections.ts"
import { linesType, type Page, type PageHead, type PageRequest, writeCursor } from "../pages.ts"
import { bytesResponse } from "./bytesResponse.ts"
import { checkCursor, type Listing, makePage } from "./makePage.ts"
import { type ManagedNode, runInSlices } from "./ManagedNode.ts"

const rowsPerPart = 50
/** The cost of writing one row (otp/inSlices.ts). */
const costOfRow = 8

const costOfPart = 40

/** Joins the parts in steps, because the operating system needs time to provide memory for a large page. */
function* joined(parts: ReadonlyArray<Uint8Array>): Work<Uint8Array> {
  const bytes = Buffer.allocUnsafeSlow(sumOf(parts, ({ length }) => length))
  let at = 0
  for (const part of parts) {
    bytes.set(part, at)
    at += part.length
    yield costOfPart
  }
  return bytes
}

function* writePage(field: string, { next, rows, total }: Page<unknown>): Work<Uint8Array> {
  const head = JSON.stringify({ total, next })
  const parts = [Buffer.from(`${head.slice(0, -1)},${JSON.stringify(field)}:[`)]
  for (let at = 0; at < rows.length; at += rowsPerPart) {
    const text = JSON.stringify(rows.slice(at, at + rowsPerPart))
    parts.push(Buffer.from((at === 0 ? "" : ",") + text.slice(1, -1)))
    yield rowsPerPart * costOfRow
  }
  parts.push(Buffer.from("]}"))
  return yield* joined(parts)
}

function* writeLines(
  field: string,
  { next, positions, rows, total }: Page<unknown>
): Work<Uint8Array> {
  const head: PageHead = { field, total, next, more: {} }
  const parts = [Buffer.from(`${JSON.stringify(head)}\n`)]
  for (let at = 0; at < rows.length; at += rowsPerPart) {
    const lines = positions.slice(at, at + rowsPerPart)
      .map((position, index) => `${writeCursor(position)} ${JSON.stringify(rows[at + index])}\n`)
    parts.push(Buffer.from(lines.join("")))
    yield 2 * rowsPerPart * costOfRow
  }
  return yield* joined(parts)
}

/** Returns the page that `query` asks for. `field` is the name of the entries in the response. */
export const pageResponse = Effect.fnUntraced(function* <Entry, Row>(
  node: ManagedNode,
  field: string,
  query: PageRequest,
  listing: () => Listing<Entry, Row>
) {
  yield* checkCursor(query)
  const page = yield* runInSlices(node, () => makePage(query, listing()))
  const { headers } = yield* HttpServerRequest.HttpServerRequest
  const asLines = headers["accept"] === linesType
  const bytes = yield* runInSlices(node, () => asLines ? writeLines(field, page) : writePage(field, page))
  const type = asLines ? linesType : "application/json"
  return HttpServerResponse.raw(bytesResponse(bytes, { headers: { "content-type": type } }))
})
