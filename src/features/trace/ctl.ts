// `emqttd ctl trace`. It prints the lines of an event stream as they come.
// Text from clients cannot control the terminal.
import { Console, Effect, Stream } from "effect"
import { Command, Flag } from "effect/cli"
import { namedArgument, numberFlag } from "../../base/terminal/flags.ts"
import { plain } from "../../base/terminal/render.ts"
import { ask, inHelp, nodeClient, printsJson } from "../../manage/ctl/subcommand.ts"
import { payloadForms } from "./PayloadForm.ts"
import type { TraceSubject } from "./TraceFilter.ts"
import type { TraceLine } from "./TraceQueue.ts"

const arrows = { received: "->", sent: "<-", event: "  ", trace: "  " } as const

/** An arrow to the right is a packet from the client to the broker. */
const lineOf = ({ at, by_text, client_id, kind, name, peer, tenant, text }: TraceLine): string => {
  const time = new Date(at).toISOString().slice(11, 23)
  if (kind === "trace") return `${time}  ${plain(text)}`
  const who = client_id === "" ? peer : tenant === undefined ? client_id : `${client_id} (tenant ${tenant})`
  const what = kind === "event" ? plain(by_text ? `${text}: ${by_text}` : text) : `${name} ${plain(text)}`.trimEnd()
  return `${time}  ${plain(who)} ${arrows[kind]} ${what}`
}

const cutOff = "emqttd: the trace was cut off. The node has stopped"

/** Returns the lines of an event stream. An event may arrive in several parts, and the last one may be cut off. */
const linesOf = <E>(bytes: Stream.Stream<Uint8Array, E>) =>
  bytes.pipe(
    Stream.decodeText(),
    Stream.splitLines,
    Stream.filter((line) => line.startsWith("data: ")),
    Stream.mapEffect((line) => Effect.try((): TraceLine => JSON.parse(line.slice("data: ".length))))
  )

const follow = (subject: TraceSubject, argument: string, about: string, description: string) =>
  Command.make(subject, {
    value: namedArgument(argument, about),
    payload: Flag.Literals("payload", payloadForms).pipe(
      Flag.withDescription("Show payloads only by their size, or also the first 1,024 bytes as text or hex"),
      Flag.withDefault("size")
    ),
    seconds: numberFlag("seconds", "N", "End after N seconds, at most 3,600 (default: 600)"),
    ...subject === "client"
      ? {
        tenant: Flag.String("tenant").pipe(
          Flag.withMetavar("NAME"),
          Flag.withDescription("The tenant of the client"),
          Flag.withDefault(undefined)
        )
      }
      : {}
  }, ({ value, ...options }) =>
    Effect.gen(function* () {
      const format = (yield* printsJson) ? JSON.stringify : lineOf
      const { url } = yield* nodeClient
      const events = yield* ask((api) => api.trace.follow({ query: { [subject]: value, ...options } }))
      // A stream can also end without an error. Only its own last line says that it is complete.
      let isComplete = false
      yield* linesOf(events).pipe(
        Stream.runForEach((line) => {
          isComplete ||= line.kind === "trace" && line.name === "end"
          return Console.log(format(line))
        }),
        Effect.catch(() => Effect.sync(() => isComplete = false))
      )
      if (isComplete) return
      yield* Console.error(url === undefined ? cutOff : `${cutOff}, or your key or access token has ended`)
    })).pipe(Command.withDescription(description))

export const traceCommand = Command.make("trace").pipe(
  Command.withDescription(
    "Follow live what clients send and get, and what the broker denies and drops, until Ctrl-C. -> is a packet from the client, <- one to it."
  ),
  Command.withShortDescription("Follow live what clients send and get"),
  Command.withExamples([
    { command: "emqttd ctl trace client meter-17" },
    { command: "emqttd ctl trace topic 'plant/+/alarm' --payload text" },
    { command: "emqttd ctl trace address 10.0.4.0/24 --seconds 60" }
  ]),
  Command.withSubcommands([
    follow("client", "client-id", "The id of the client, which need not be connected yet", "Follow one client"),
    follow("topic", "filter", "A topic filter, as in SUBSCRIBE", "Follow the messages of matching topics"),
    follow("address", "network", "An address, or a network such as 10.0.0.0/8", "Follow the clients of a network")
  ]),
  inHelp("Diagnosis", 2)
)
