// Makes one page of a long list from the pages of several nodes. Each node sends a page of its own entries as lines
// (pageResponse.ts). The first line describes the page. Each further line has a cursor and its row.
// Invariant: if a node has further rows, the merged page ends at the last row that this node has sent, or earlier. So
// the cursor of the page is right for all nodes.
import { Buffer } from "node:buffer"
import type { ApiResponse } from "../../cluster/requests/RequestKind.ts"
import type { Work } from "../../otp/inSlices.ts"
import { sumOf } from "../../std/collections.ts"
import type { All, NodeResponse } from "../combining.ts"
import { comparePositions, type PageHead, type Position, readCursor } from "../pages.ts"

export interface WantedPage {
  readonly limit: number
  readonly order: "asc" | "desc"
  /** Further fields of the response. */
  readonly more: object
}

/** Reads the page of one node row by row. */
class NodePage {
  readonly head: PageHead
  /** The position of the current row. Undefined after the last row. */
  position: Position | undefined
  cursor = ""
  private readonly bytes: Buffer
  private readonly prefix: Buffer
  private rowStart = 0
  private rowEnd: number

  constructor({ response: { body }, node }: NodeResponse<ApiResponse>) {
    this.bytes = Buffer.from(body.buffer, body.byteOffset, body.length)
    this.rowEnd = this.bytes.indexOf("\n")
    this.head = JSON.parse(this.bytes.toString("utf8", 0, this.rowEnd))
    this.prefix = Buffer.from(`{"node":${JSON.stringify(node)},`)
    this.next()
  }

  /** The length of all lines, including the node name that each row gets. */
  get lengths(): { readonly lines: number; readonly name: number } {
    return { lines: this.bytes.length, name: this.prefix.length }
  }

  /** Writes the JSON of the current row and returns the offset after it. */
  copyRow(target: Buffer, at: number): number {
    const behind = at + this.prefix.copy(target, at)
    return behind + this.bytes.copy(target, behind, this.rowStart + 1, this.rowEnd)
  }

  next(): void {
    const start = this.rowEnd + 1
    const space = this.bytes.indexOf(" ", start)
    if (start >= this.bytes.length || space < 0) {
      this.position = undefined
      return
    }
    this.cursor = this.bytes.toString("latin1", start, space)
    this.position = readCursor(this.cursor)
    this.rowStart = space + 1
    this.rowEnd = this.bytes.indexOf("\n", space)
  }
}

const comma = 0x2c
/** The costs of one step (otp/inSlices.ts). */
const cost = { row: 10, look: 1 }

export function* mergePages(
  responses: All<NodeResponse<ApiResponse>>,
  { limit, more: further, order }: WantedPage
): Work<Uint8Array> {
  const direction = order === "asc" ? 1 : -1
  const all = responses.map((response) => new NodePage(response))
  const total = sumOf(all, ({ head }) => head.total)
  const more = JSON.stringify({ total, ...all[0]?.head.more, ...further }).slice(1)
  // The page uses one buffer, because joining thousands of rows at the end would block the event loop. The lines also
  // contain the cursors of all rows, so the buffer has room for the cursor of the page.
  const longestName = Math.max(...all.map(({ lengths }) => lengths.name))
  const lines = sumOf(all, ({ lengths }) => lengths.lines)
  const merged = Buffer.allocUnsafe(lines + limit * (longestName + 1) + Buffer.byteLength(more) + 100)
  let length = merged.write(`{${JSON.stringify(all[0]?.head.field)}:[`)
  let cursor: string | null = null
  let count = 0
  while (count < limit) {
    let first: NodePage | undefined
    for (const page of all) {
      const { position } = page
      if (position === undefined) continue
      if (first?.position === undefined || comparePositions(position, first.position) * direction < 0) first = page
    }
    yield cost.row + cost.look * all.length
    if (first === undefined) break
    if (count++ > 0) merged[length++] = comma
    length = first.copyRow(merged, length)
    cursor = first.cursor
    first.next()
    // This node has more rows, which are not here.
    if (first.position === undefined && first.head.next !== null) break
  }
  const hasMore = all.some(({ head, position }) => position !== undefined || head.next !== null)
  length += merged.write(`],"next":${hasMore ? JSON.stringify(cursor) : null},${more}`, length)
  return merged.subarray(0, length)
}
