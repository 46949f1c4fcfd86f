// `emqttd ctl publish`.
import { Effect } from "effect"
import { Command, Flag } from "effect/cli"
import { Buffer } from "node:buffer"
import { namedArgument, optionalArgument, switchFlag } from "../../base/terminal/flags.ts"
import { inHelp, nodeClient, print } from "../ctl/subcommand.ts"
import { Refused } from "../errors.ts"

const standardInput = Effect.promise(async () => Buffer.concat(await Array.fromAsync<Uint8Array>(process.stdin)))

const levels = { "0": 0, "1": 1, "2": 2 } as const

export const publishCommand = Command.make("publish", {
  topic: namedArgument("topic", "The topic, without wildcards"),
  message: optionalArgument("message", "The message (default: everything from standard input)"),
  qos: Flag.Literals("qos", ["0", "1", "2"]).pipe(
    Flag.withDescription("With 1 and 2 the command ends when the message is stored"),
    Flag.withDefault("0"),
    Flag.map((qos) => levels[qos])
  ),
  retain: switchFlag("retain", "Keep the message for later subscribers. An empty message deletes the kept one.")
}, ({ message, ...fields }) =>
  Effect.gen(function* () {
    const node = yield* nodeClient
    const bytes = message === undefined ? yield* standardInput : Buffer.from(message)
    const payload = { ...fields, payload: bytes.toString("base64"), payload_encoding: "base64" } as const
    const response = yield* node.ask((api) =>
      Effect.catchTag(
        api.messages.publish({ payload }),
        ["MessageInvalid", "MessageDenied", "NotStored", "TooFast"],
        ({ message }) => Effect.fail(new Refused({ message }))
      )
    )
    yield* print(response, ({ receivers }) => [`published; receivers: ${receivers}`])
  })).pipe(
    Command.withDescription("Publish a message through the node, without a connection and without access rules"),
    Command.withShortDescription("Publish a message"),
    Command.withExamples([
      { command: "emqttd ctl publish lamps/kitchen on --retain" },
      { command: "emqttd ctl publish firmware --qos 1 < image.bin" }
    ]),
    inHelp("Messages", 5)
  )
