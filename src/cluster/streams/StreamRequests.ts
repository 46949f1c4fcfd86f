// Carries the questions of readers about streams to other nodes, and responds to theirs.
// A question is JSON. A response is JSON, and the items of a page follow it as bytes.
import { Effect } from "effect"
import type { LocalSource } from "../../broker/stream/reading/LocalSource.ts"
import type {
  Absence,
  LogRequestName,
  LogRequests,
  LogSource,
  Responses
} from "../../broker/stream/reading/LogSource.ts"
import { RecordReader } from "../../store/records/RecordReader.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import { FrameKind } from "../Bus.ts"
import type { PeerRequests } from "../requests/PeerRequests.ts"
import { longFrames, requestKind } from "../requests/RequestKind.ts"

interface Asked {
  readonly kind: LogRequestName
  readonly question: LogRequests[LogRequestName]
  /** The time of the node that asks. */
  readonly now?: number | undefined
}

type StreamResponse = { readonly answer: Responses[LogRequestName] } | { readonly absence: Absence }

/** The time for a response beside the time that a `watch` may wait. */
const responseMillis = 5_000
/** Each reader at the end of a stream has one open question to each node. */
const maxOpen = 200_000

const writeResponse = (response: StreamResponse): Uint8Array => {
  const items = "answer" in response && "items" in response.answer ? response.answer.items : undefined
  const to = new RecordWriter(1024 + (items?.length ?? 0))
  to.text(JSON.stringify(response, (key, value) => key === "items" ? undefined : value))
  if (items !== undefined) to.raw(items)
  return to.written()
}

const readResponse = (bytes: Uint8Array): StreamResponse => {
  const from = new RecordReader(bytes)
  const response: StreamResponse = JSON.parse(from.text())
  return "answer" in response && "isAtEnd" in response.answer
    ? { answer: { ...response.answer, items: bytes.subarray(from.offset) } }
    : response
}

const streamRequest = requestKind<Asked, StreamResponse>("stream", {
  frames: longFrames(FrameKind.StreamRequest, FrameKind.StreamResponse, FrameKind.StreamCancel),
  response: { write: writeResponse, read: readResponse },
  maxOpen,
  maxForPeer: maxOpen,
  refusal: (_, reason) => ({ absence: { reason } })
})

export class StreamRequests {
  private readonly requests: PeerRequests
  private readonly local: LocalSource

  constructor(requests: PeerRequests, local: LocalSource) {
    this.requests = requests
    this.local = local
    // A smaller difference may be the time that the question was on its way.
    const skewOf = (now = local.now()) => Math.abs(now - local.now()) < responseMillis ? 0 : now - local.now()
    this.requests.serve(streamRequest, ({ kind, now, question }, { signal }) =>
      Effect.runPromise(
        Effect.match(local.ask(kind, { ...question, skew: skewOf(now) }), {
          onSuccess: (answer) => ({ answer }),
          onFailure: (absence) => ({ absence })
        }),
        { signal }
      ))
  }

  sourceOf(node: string): LogSource {
    const { local, requests } = this
    return {
      ask: Effect.fnUntraced(function* <Kind extends LogRequestName>(kind: Kind, question: LogRequests[Kind]) {
        const limitMillis = responseMillis + ("millis" in question ? question.millis : 0)
        const result = yield* Effect.promise((signal) =>
          requests.ask(streamRequest, node, { kind, question, now: local.now() }, { limitMillis, signal })
        )
        if ("error" in result) {
          return yield* Effect.fail({ reason: result.reason, isTimeout: result.error === "timeout" })
        }
        if (!("answer" in result.response)) return yield* Effect.fail(result.response.absence)
        return result.response.answer as Responses[Kind] // It has the kind that was asked.
      })
    }
  }
}
