// `emqttd ctl publish`. A feature may replace the command with one that has further flags.
import { Effect } from "effect"
import { Command, Flag } from "effect/cli"
import { Buffer } from "node:buffer"
import { formatSize } from "../../base/std/Quantity.ts"
import type { ExitWith } from "../../base/terminal/Exit.ts"
import { choiceFlag, namedArgument, optionalArgument, switchFlag } from "../../base/terminal/flags.ts"
import { maxSocketPayload } from "../../broker/http/socketBodies.ts"
import { ask, inHelp, nodeClient, print, wrongUsage } from "../ctl/subcommand.ts"
import { asRefused } from "../errors.ts"

const standardInput = Effect.promise(async () => Buffer.concat(await Array.fromAsync<Uint8Array>(process.stdin)))

const levels = { "0": 0, "1": 1, "2": 2 } as const

export const publishFlags = {
  topic: namedArgument("topic", "The topic, without wildcards"),
  message: optionalArgument("message", "The message (default: everything from standard input)"),
  qos: choiceFlag("qos", ["0", "1", "2"], "With 1 and 2 the command ends when the message is stored").pipe(
    Flag.map((qos) => qos && levels[qos])
  ),
  retain: switchFlag("retain", "Keep the message for later subscribers. An empty message deletes the kept one.")
}

interface PublishFlags {
  readonly topic: string
  readonly message: string | undefined
  readonly qos: 0 | 1 | 2 | undefined
  readonly retain: boolean
}

/** Finds the node first, so that a wrong flag does not wait for the input. */
export const readPayload = Effect.fnUntraced(function* ({ message, qos, ...fields }: PublishFlags) {
  yield* nodeClient
  const bytes = message === undefined ? yield* standardInput : Buffer.from(message)
  if (bytes.length > maxSocketPayload) {
    return yield* wrongUsage(`the message has more than ${formatSize(maxSocketPayload)}. Publish it with: emqttd pub`)
  }
  return {
    ...fields,
    ...qos !== undefined && { qos },
    payload: bytes.toString("base64"),
    payload_encoding: "base64"
  } as const
})

export const publishOnly = Effect.fnUntraced(function* (flags: PublishFlags) {
  const payload = yield* readPayload(flags)
  const response = yield* ask((api) =>
    Effect.catchTag(
      api.messages.publish({ payload }),
      ["MessageInvalid", "MessageDenied", "NotStored", "TooFast"],
      (error) => Effect.fail(asRefused(error))
    )
  )
  yield* print(response, ({ receivers }) => [`published; receivers: ${receivers}`])
})

const purpose = "Publish a message through the node, without a connection and without access rules"
const usual = ["emqttd ctl publish lamps/kitchen on --retain", "emqttd ctl publish firmware --qos 1 < image.bin"]

export const describedPublish =
  (more?: string, examples: ReadonlyArray<string> = []) =>
  <Input, R>(publish: Command.Command<"publish", Input, {}, ExitWith, R>) =>
    publish.pipe(
      Command.withDescription(more === undefined ? purpose : `${purpose}. ${more}`),
      Command.withShortDescription("Publish a message"),
      Command.withExamples([...usual, ...examples].map((command) => ({ command }))),
      inHelp("Messages", 5)
    )

export const publishCommand = describedPublish()(Command.make("publish", publishFlags, publishOnly))
