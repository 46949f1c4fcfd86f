// Carries the questions of readers about streams to other nodes, and answers theirs. A part of the cluster.
// A question is JSON. An answer is JSON, and the items of a page follow it as bytes.
import { Effect } from "effect"
import { RecordReader } from "../../store/records/RecordReader.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import type { LocalSource } from "../../stream/reading/LocalSource.ts"
import type { Absence, Answers, LogSource, Question, Questions } from "../../stream/reading/LogSource.ts"
import { FrameKind } from "../Bus.ts"
import { PeerRequests, type PeerRequestsOptions } from "../requests/PeerRequests.ts"
import { mostRequestBytes } from "../requests/requestFrames.ts"

interface Asked {
  readonly kind: Question
  readonly question: Questions[Question]
  /** The system time of the node that asks. */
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

export class StreamRequests extends PeerRequests<Asked, Answered> {
  private local: LocalSource | undefined = undefined

  constructor(options: PeerRequestsOptions) {
    super(options, {
      frames: { request: FrameKind.StreamRequest, answer: FrameKind.StreamAnswer, cancel: FrameKind.StreamCancel },
      // A page may consist of one message of the largest size that MQTT allows.
      limits: { waiting: mostOpen, forPeer: mostOpen, answerBytes: 257 * 1024 * 1024 },
      writeRequest: (asked) => {
        const bytes = Buffer.from(JSON.stringify(asked))
        return bytes.length > mostRequestBytes ? undefined : bytes
      },
      readRequest: (bytes) => JSON.parse(bytes.toString()),
      writeAnswer,
      readAnswer,
      refusal: (_, reason) => ({ absence: { reason } })
    })
  }

  serve(local: LocalSource): void {
    this.local = local
    // A smaller difference may be the time that the question was on its way.
    const skewOf = (now = local.now()) => Math.abs(now - local.now()) < answerMillis ? 0 : now - local.now()
    this.answer = ({ kind, now, question }, _, signal) =>
      Effect.runPromise(
        Effect.match(local.ask(kind, { ...question, skew: skewOf(now) }), {
          onSuccess: (answer) => ({ answer }),
          onFailure: (absence) => ({ absence })
        }),
        { signal }
      )
  }

  sourceOf(node: string): LogSource {
    return {
      ask: <Kind extends Question>(kind: Kind, question: Questions[Kind]) => {
        const limitMillis = answerMillis + ("millis" in question ? question.millis : 0)
        return Effect.flatMap(
          Effect.promise((signal) => this.ask(node, { kind, question, now: this.local?.now() }, limitMillis, signal)),
          (result) =>
            "answer" in result
              ? Effect.succeed(result.answer as Answers[Kind]) // The other node answers the kind that was asked.
              : Effect.fail("absence" in result ? result.absence : result)
        )
      }
    }
  }
}
