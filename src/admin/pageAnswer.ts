// Writes a page of a long list as JSON, in slices. The schemas of the API would encode the whole page at once and hold
// the event loop. For other nodes it writes lines, which they merge (allNodes/mergePages.ts).
import { Effect } from "effect"
import { HttpServerRequest, HttpServerResponse } from "effect/http"
import type { Work } from "../otp/inSlices.ts"
import { bytesAnswer } from "./bytesAnswer.ts"
import { type Page, writeCursor } from "./pages.ts"

/** Runs long work without holding the event loop. */
export type InSlices = <A>(work: () => Work<A>) => Effect.Effect<A>

const rowsPerPart = 50
/** The cost of writing one row (otp/inSlices.ts). */
const costOfRow = 8

const costOfPart = 40

/** Joins the parts in steps, because the operating system needs time to provide memory for a large page. */
export function* joined(parts: ReadonlyArray<Uint8Array>): Work<Uint8Array> {
  const bytes = Buffer.allocUnsafeSlow(parts.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const part of parts) {
    bytes.set(part, at)
    at += part.length
    yield costOfPart
  }
  return bytes
}

/** `field` is the name of the entries, and `more` are further fields of the answer. */
export function* writePage(field: string, { next, rows, total }: Page<unknown>, more: object = {}): Work<Uint8Array> {
  const head = JSON.stringify({ total, next, ...more })
  const parts = [Buffer.from(`${head.slice(0, -1)},${JSON.stringify(field)}:[`)]
  for (let at = 0; at < rows.length; at += rowsPerPart) {
    const text = JSON.stringify(rows.slice(at, at + rowsPerPart))
    parts.push(Buffer.from((at === 0 ? "" : ",") + text.slice(1, -1)))
    yield rowsPerPart * costOfRow
  }
  parts.push(Buffer.from("]}"))
  return yield* joined(parts)
}

/** A node that asks for this type gets the page in lines. */
export const linesType = "application/vnd.emqttd.page"

/** The first line of a page in lines. Each further line has the cursor of a row, a space and the row. */
export interface PageHead {
  readonly field: string
  readonly total: number
  readonly next: string | null
  readonly more: object
}

function* writeLines(
  field: string,
  { next, positions, rows, total }: Page<unknown>,
  more: object = {}
): Work<Uint8Array> {
  const head: PageHead = { field, total, next, more }
  const parts = [Buffer.from(`${JSON.stringify(head)}\n`)]
  for (let at = 0; at < rows.length; at += rowsPerPart) {
    const lines = positions.slice(at, at + rowsPerPart)
      .map((position, index) => `${writeCursor(position)} ${JSON.stringify(rows[at + index])}\n`)
    parts.push(Buffer.from(lines.join("")))
    yield 2 * rowsPerPart * costOfRow
  }
  return yield* joined(parts)
}

export const pageAnswer = (inSlices: InSlices, field: string, page: Page<unknown>, more?: object) =>
  Effect.gen(function* () {
    const { headers } = yield* HttpServerRequest.HttpServerRequest
    const asLines = headers["accept"] === linesType
    const bytes = yield* inSlices(() => asLines ? writeLines(field, page, more) : writePage(field, page, more))
    const type = asLines ? linesType : "application/json"
    return HttpServerResponse.raw(bytesAnswer(bytes, { headers: { "content-type": type } }))
  })
