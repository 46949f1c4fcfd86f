// Makes one event stream from those of several nodes.
// An event is never cut, even if it arrives in several parts.
import { Buffer } from "node:buffer"
import { errorMessage } from "../../std/errors.ts"
import type { Missing } from "../combining.ts"

export interface NodeStream {
  readonly node: string
  readonly stream: ReadableStream<Uint8Array>
}

const eventEnd = "\n\n"

export const mergeStreams = (
  streams: ReadonlyArray<NodeStream>,
  lost: (missing: Missing) => object
): ReadableStream<Uint8Array> => {
  const readers = streams.map(({ node, stream }) => ({ node, reader: stream.getReader() }))
  /** Continues when the reader of the joint stream wants more. */
  let wanted: Array<() => void> = []
  return new ReadableStream<Uint8Array>({
    start: (controller) => {
      const follow = async ({ reader }: (typeof readers)[number]) => {
        let rest: Buffer = Buffer.alloc(0)
        for (;;) {
          const { done, value } = await reader.read()
          if (done) return
          rest = Buffer.concat([rest, value])
          const end = rest.lastIndexOf(eventEnd) + eventEnd.length
          if (end < eventEnd.length) continue
          controller.enqueue(new Uint8Array(rest.subarray(0, end)))
          rest = rest.subarray(end)
          if ((controller.desiredSize ?? 0) <= 0) await new Promise<void>((resolve) => wanted.push(resolve))
        }
      }
      const all = readers.map((one) =>
        follow(one).catch((error: unknown) => {
          const reason = errorMessage(error)
          controller.enqueue(Buffer.from(`data: ${JSON.stringify(lost({ node: one.node, reason }))}${eventEnd}`))
        })
      )
      // The reader of the joint stream may have gone.
      void Promise.all(all).then(() => controller.close()).catch(() => {})
    },
    pull: () => {
      const waiting = wanted
      wanted = []
      for (const go of waiting) go()
    },
    cancel: async () => {
      for (const go of wanted) go()
      await Promise.all(readers.map(({ reader }) => reader.cancel()))
    }
  })
}
