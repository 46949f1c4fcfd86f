// Carries the questions of readers about streams to other nodes, and answers theirs.
// A question is JSON. An answer is JSON, and the items of a page follow it as bytes.
import { Effect } from "effect"
import { RecordReader } from "../../store/records/RecordReader.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import type { LocalSource } from "../../stream/reading/LocalSource.ts"
import type { Absence, Answers, LogSource, Question, Questions } from "../../stream/reading/LogSource.ts"
import { FrameKind } from "../Bus.ts"
import type { PeerRequests } from "../requests/PeerRequests.ts"
import { longFrames } from "../requests/requestFrames.ts"
import { requestKind } from "../requests/RequestKind.ts"

interface Asked {
  readonly kind: Question
  readonly question: Questions[Question]
  /** The time of the node that asks. */
  readonly now?: number | undefined
}

type Answered = { readonly answer: Answers[Question] } | { readonly absence: Absence }

/** The time for an answer beside the time that a `watch` may wait. */
const answerMillis = 5_000
/** Each reader at the end of a stream has one open question to each node. */
const mostOpen = 200_000

const writeAnswer = (answered: Answered): Uint8Array => {
  const items = "answer" in answered && "items" in answered.answer ? answered.answer.items : undefined
  const to = new RecordWriter(1024 + (items?.length ?? 0))
  to.text(JSON.stringify(answered, (key, value) => key === "items" ? undefined : value))
  if (items !== undefined) to.raw(items)
  return to.written()
}

const readAnswer = (bytes: Uint8Array): Answered => {
  const from = new RecordReader(bytes)
  const answered: Answered = JSON.parse(from.text())
  return "answer" in answered && "isAtEnd" in answered.answer
    ? { answer: { ...answered.answer, items: bytes.subarray(from.offset) } }
    : answered
}

const streamRequest = requestKind<Asked, Answered>("stream", {
  frames: longFrames(FrameKind.StreamRequest, FrameKind.StreamAnswer, FrameKind.StreamCancel),
  response: { write: writeAnswer, read: readAnswer },
  mostOpen,
  mostForPeer: mostOpen,
  refusal: (_, reason) => ({ absence: { reason } })
})

export class StreamRequests {
  private readonly requests: PeerRequests
  private local: LocalSource | undefined = undefined

  constructor(requests: PeerRequests) {
    this.requests = requests
  }

  serve(local: LocalSource): void {
    this.local = local
    // A smaller difference may be the time that the question was on its way.
    const skewOf = (now = local.now()) => Math.abs(now - local.now()) < answerMillis ? 0 : now - local.now()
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
    return {
      ask: <Kind extends Question>(kind: Kind, question: Questions[Kind]) => {
        const limitMillis = answerMillis + ("millis" in question ? question.millis : 0)
        return Effect.flatMap(
          Effect.promise((signal) =>
            this.requests.ask(streamRequest, node, { kind, question, now: this.local?.now() }, { limitMillis, signal })
          ),
          (result) => {
            if ("error" in result) return Effect.fail({ reason: result.reason })
            return "answer" in result.response
              ? Effect.succeed(result.response.answer as Answers[Kind]) // The other node answers the kind that was asked.
              : Effect.fail(result.response.absence)
          }
        )
      }
    }
  }
}
