// `emqttd ctl payloads`.
import { Console, Effect } from "effect"
import { Command, Flag } from "effect/cli"
import { Buffer } from "node:buffer"
import { basename } from "node:path"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { choiceFlag, namedArgument, requiredFlag, switchFlag, textFlag } from "../../base/terminal/flags.ts"
import { printNotice } from "../../base/terminal/printNotice.ts"
import { aligned, plain, timeText } from "../../base/terminal/render.ts"
import { changeSettings } from "../../manage/config/ctl.ts"
import { ask, askAndPrint, inHelp, print, printsJson, wrongUsage } from "../../manage/ctl/subcommand.ts"
import { payloadText } from "../../manage/queues/ctl.ts"
import type { CheckedMessage, DeclarationList, Draft, Samples, Trial } from "./api.ts"
import { formatNames } from "./settings/names.ts"

const name = namedArgument("name", "The name of the declaration, as in [payloads.<name>]")

const missingLines = ({ missing = [] }: Pick<Samples, "missing">) =>
  missing.map(({ node, reason }) => plain(`${node}: ${reason}`))

const listLines = (list: DeclarationList): ReadonlyArray<string> => [
  ...list.payloads.length === 0 ? ["no declarations. Add one: emqttd ctl payloads add"] : aligned([
    ["NAME", "FORMAT", "SCHEMA", "VALID", "INVALID", "TOPICS"],
    ...list.payloads.map(({ format, has_schema, invalid, message, name, refuses, topics, valid }) => [
      name,
      plain(`${format} ${message}`.trim()),
      has_schema ? "yes" : "-",
      String(valid),
      `${invalid}${refuses ? " (refused)" : ""}`,
      plain(topics.join(" "))
    ])
  ]),
  ...missingLines(list)
]

const list = Command.make("list", {}, () => askAndPrint((api) => api.payloads.list(), listLines)).pipe(
  Command.withDescription("List the declarations, with their valid and invalid payloads")
)

const shownCharacters = 400

const messageLines = (message: CheckedMessage): ReadonlyArray<string> => [
  `${timeText(message.at)}  ${plain(message.topic)}  ${plain(message.publisher)}`.trimEnd(),
  `  ${payloadText(message, shownCharacters)}`,
  ...message.error === undefined ? [] : [`  invalid: ${plain(message.error)}`]
]

const samples = Command.make(
  "samples",
  { name },
  (params) =>
    askAndPrint((api) => api.payloads.samples({ params }), (found) => [
      ...found.messages.length === 0 ? ["no invalid payloads"] : found.messages.flatMap(messageLines),
      ...missingLines(found)
    ])
).pipe(Command.withDescription("Show the last invalid payloads of a declaration"))

const draftFlags = {
  topics: requiredFlag("topic", "FILTER", "The topics with this format. Can be repeated").pipe(Flag.atLeast(1)),
  format: choiceFlag("format", formatNames, "The format. Default: protobuf with --proto, and else json"),
  proto: requiredFlag("proto", "FILE", "A .proto file on this machine. Repeat it for imported files")
    .pipe(Flag.atLeast(0)),
  message: textFlag("message", "TYPE", "The Protobuf type of the payloads, if the files have several"),
  schema: textFlag("schema", "FILE", "A file on this machine with a JSON Schema for the decoded payloads")
}

type DraftFlags = Command.Command.Config.Infer<typeof draftFlags>

const draftOf = Effect.fnUntraced(function* ({ format, message, proto, schema, topics }: DraftFlags) {
  format ??= proto.length > 0 ? "protobuf" : "json"
  const draft = { topics, format, proto, message: message ?? "", schema: schema ?? "" }
  const { loadDeclaration } = yield* Effect.promise(() => import("./loadDeclaration.ts"))
  const { description } = yield* loadDeclaration({ ...draft, name: "", invalid: "deliver" })
    .pipe(Effect.catch(({ key, message }) => wrongUsage(`--${key}: ${plain(message)}`)))
  const files = [...description.proto, ...description.schema === undefined ? [] : [description.schema]]
  return { ...draft, files: Object.fromEntries(files.map(({ name, text }) => [name, text])) } satisfies Draft
})

const trialLines = (trial: Trial): ReadonlyArray<string> => [
  ...trial.messages.length === 0 ? ["no recent message on these topics"] : trial.messages.flatMap(messageLines),
  ...trial.warnings.map((one) => `warning: schema: ${plain(one)}`),
  ...missingLines(trial)
]

const isInvalid = ({ error }: CheckedMessage): boolean => error !== undefined

const waitSeconds = 10

const tryOut = Command.make(
  "try",
  draftFlags,
  Effect.fnUntraced(function* (flags) {
    const payload = yield* draftOf(flags)
    const attempt = ask((api) => api.payloads.trial({ payload }))
    let trial = yield* attempt
    if (trial.messages.length === 0) printNotice(`emqttd: waiting ${waitSeconds} s for a message on these topics`)
    for (let seconds = 0; seconds < waitSeconds && trial.messages.length === 0; seconds++) {
      trial = yield* Effect.delay(attempt, "1 second")
    }
    yield* print(trial, trialLines)
    if (trial.messages.length === 0 || trial.messages.some(isInvalid)) return yield* exitWith(ExitCode.Refused, [])
  })
).pipe(
  Command.withDescription(
    "Try a declaration on the latest messages, and store nothing. The exit code is 0 if there are some, and all are valid."
  ),
  Command.withShortDescription("Try a declaration on the latest messages"),
  Command.withExamples([{ command: "emqttd ctl payloads try --topic 'rooms/+/state' --proto room.proto" }])
)

const exists = (name: string) =>
  Effect.map(ask((api) => api.payloads.list()), ({ payloads }) => payloads.some((one) => one.name === name))

const add = Command.make(
  "add",
  {
    name,
    ...draftFlags,
    refuses: switchFlag("refuse", "Refuse messages with an invalid payload"),
    replaces: switchFlag("replace", "Replace the declaration of this name"),
    isForced: switchFlag("force", "Store it even if all recent messages are invalid")
  },
  Effect.fnUntraced(function* ({ isForced, name, refuses, replaces, ...flags }) {
    if (!/^[\w-]{1,64}$/.test(name)) return yield* wrongUsage("<name>: expected 1 to 64 letters a-z, digits, - and _")
    const draft = yield* draftOf(flags)
    const isKnown = yield* exists(name)
    if (isKnown && !replaces) {
      const line = `emqttd: the declaration ${name} exists. Choose another name, or add --replace`
      return yield* exitWith(ExitCode.Refused, [line], "Refused")
    }
    const trial = yield* ask((api) => api.payloads.trial({ payload: { ...draft, name } }))
    if (!(yield* printsJson)) yield* Console.log(trialLines(trial).join("\n"))
    if (trial.messages.length > 0 && trial.messages.every(isInvalid) && !isForced) {
      const line = "emqttd: not stored, because all recent messages are invalid. Correct it, or add --force"
      return yield* exitWith(ExitCode.Refused, [line], "Refused")
    }
    // The broker tells a schema from a certificate by the ending of its name.
    const upload = (ending: string) => (file: string) => {
      const content = Buffer.from(draft.files[file] ?? "").toString("base64")
      const payload = { name: basename(file).replace(/(?:\.\w+)?$/, ending), content, encoding: "base64" } as const
      return Effect.map(ask((api) => api.files.add({ payload })), (stored) => stored.name)
    }
    const values = {
      topics: draft.topics,
      format: draft.format,
      ...draft.proto.length > 0 && { proto: yield* Effect.forEach(draft.proto, upload(".proto")) },
      ...draft.message !== "" && { message: draft.message },
      ...draft.schema !== "" && { schema: yield* upload(".json")(draft.schema) },
      ...refuses && { invalid: "refuse" }
    }
    const set = Object.fromEntries(Object.entries(values).map(([key, value]) => [`payloads.${name}.${key}`, value]))
    yield* changeSettings({ set, ...isKnown && { unset: [`payloads.${name}`] } })
  })
).pipe(
  Command.withDescription("Try a declaration on the latest messages, and store it with its files on all nodes"),
  Command.withExamples([
    { command: "emqttd ctl payloads add rooms --topic 'rooms/+/state' --proto room.proto" },
    { command: "emqttd ctl payloads add meters --topic 'meters/#' --format cbor --schema meter.json --refuse" }
  ])
)

const remove = Command.make(
  "remove",
  { name },
  Effect.fnUntraced(function* ({ name }) {
    if (yield* exists(name)) return yield* changeSettings({ unset: [`payloads.${name}`] })
    return yield* exitWith(ExitCode.Refused, [`emqttd: there is no declaration ${plain(name)}`], "NotFound")
  })
).pipe(Command.withDescription("Remove a stored declaration"))

export const payloadsCommand = Command.make("payloads").pipe(
  Command.withDescription("Declare the format of topics: JSON, CBOR, MessagePack or Protobuf"),
  Command.withExamples([{ command: "emqttd ctl payloads list" }]),
  Command.withSubcommands([list, tryOut, add, samples, remove]),
  inHelp("Set-up", 7.4)
)
