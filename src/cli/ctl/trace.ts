// Carries out `emqttd ctl trace`: opens an event stream at each worker of the node and prints its lines as they come.
// Invariant: text from clients cannot control the terminal.
import { Console, Effect, Stream } from "effect"
import type { PayloadForm } from "../../trace/PayloadForm.ts"
import type { TraceSubject } from "../../trace/TraceFilter.ts"
import type { TraceLine } from "../../trace/TraceQueue.ts"
import { askThere, type Target } from "./askNode.ts"
import { tellMissing, type Told } from "./questions.ts"
import { plain } from "./render.ts"

export interface TraceRequest {
  readonly subject: TraceSubject
  readonly value: string
  readonly payload: PayloadForm
  readonly seconds: number | undefined
}

const arrows = { received: "->", sent: "<-", event: "  ", trace: "  " } as const

/** An arrow to the right is a packet from the client to the broker. */
const lineOf = ({ at, client_id, kind, name, peer, text }: TraceLine): string => {
  const time = new Date(at).toISOString().slice(11, 23)
  if (kind === "trace") return `${time}  ${plain(text)}`
  const who = client_id === "" ? peer : client_id
  return `${time}  ${plain(who)} ${arrows[kind]} ${kind === "event" ? plain(text) : `${name} ${plain(text)}`.trimEnd()}`
}

/** Returns the lines of an event stream. An event may arrive in several parts. */
const linesOf = <E>(bytes: Stream.Stream<Uint8Array, E>): Stream.Stream<TraceLine, E> =>
  bytes.pipe(
    Stream.decodeText(),
    Stream.splitLines,
    Stream.filter((line) => line.startsWith("data: ")),
    Stream.map((line): TraceLine => JSON.parse(line.slice("data: ".length)))
  )

export const trace = (target: Target, { payload, seconds, subject, value }: TraceRequest): Told =>
  Effect.gen(function* () {
    const query = { [subject]: value, payload, ...(seconds === undefined ? {} : { seconds }) }
    const { missing, there } = yield* askThere(target, (node) => node.trace.follow({ query }))
    yield* tellMissing(missing)
    const all = Stream.mergeAll(there.map(({ answer }) => linesOf(answer)), { concurrency: "unbounded" })
    yield* all.pipe(
      Stream.runForEach((line) => Console.log(target.json ? JSON.stringify(line) : lineOf(line))),
      // The reader of the output has gone, or the node has ended.
      Effect.ignore
    )
  })
