// Carries out `emqttd ctl publish`: sends one message to the node and prints the number of receivers.
import { Buffer } from "node:buffer"
import { Effect } from "effect"
import { Refused } from "../../manage/faults.ts"
import { ask, type Target } from "./askNode.ts"
import { print, type Told } from "./questions.ts"

export const publish = (
  target: Target,
  { message, qos, retain, topic }: {
    readonly topic: string
    /** Undefined means that the payload comes from standard input. */
    readonly message: string | undefined
    readonly qos: 0 | 1 | 2
    readonly retain: boolean
  }
): Told =>
  Effect.gen(function* () {
    const bytes = message === undefined ? yield* Effect.promise(standardInput) : Buffer.from(message)
    const payload = { topic, payload: bytes.toString("base64"), payload_encoding: "base64", qos, retain } as const
    const answer = yield* ask(target, (node) =>
      Effect.catchTag(
        node.messages.publish({ payload }),
        ["MessageInvalid", "MessageDenied", "NotStored", "TooFast"],
        ({ message }) => Effect.fail(new Refused({ message }))
      ))
    yield* print(target, answer, ({ receivers }) => [`published; receivers: ${receivers}`])
  })

const standardInput = async (): Promise<Buffer> => {
  const chunks: Array<Buffer> = []
  for await (const chunk of process.stdin) chunks.push(Buffer.from(chunk))
  return Buffer.concat(chunks)
}
