// `emqttd ctl files`.
import { Effect, Result } from "effect"
import { Command } from "effect/cli"
import { readFile } from "node:fs/promises"
import { basename } from "node:path"
import { decodeKey } from "../../base/platform/decodePem.ts"
import { askOnce } from "../../base/terminal/askPassword.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../base/terminal/fileErrorReason.ts"
import { namedArgument } from "../../base/terminal/flags.ts"
import { aligned, plain, timeText } from "../../base/terminal/render.ts"
import { readStandardInput, standardStream } from "../../base/terminal/standardStreams.ts"
import { ask, askAndPrint, inHelp, print, wrongUsage } from "../ctl/subcommand.ts"

const name = namedArgument("name", "The name of the upload, as the list shows it")

const list = Command.make("list", {}, () =>
  askAndPrint((api) => api.files.list(), ({ files }) =>
    aligned([
      ["NAME", "CONTAINS", "FOR", "EXPIRES", "USED BY"],
      ...files.map(({ certificate, contains, name, used_by }) => [
        name,
        contains.join(","),
        plain(certificate?.names.join(",") ?? ""),
        certificate === undefined ? "" : timeText(certificate.expires_at),
        plain(used_by.join(" "))
      ])
    ]))).pipe(Command.withDescription("List the uploaded files, and the settings that use them"))

const add = Command.make("add", {
  file: namedArgument(
    "file",
    "A file on this machine with certificates, a key, revocation lists or a schema, or - for standard input"
  )
}, ({ file }) =>
  Effect.gen(function* () {
    const read = () => file === standardStream ? Promise.resolve().then(readStandardInput) : readFile(file)
    const bytes = yield* Effect.tryPromise({ try: read, catch: fileErrorReason }).pipe(
      Effect.catch((reason) => exitWith(ExitCode.InputOutput, [`emqttd: ${plain(file)}: ${reason}`]))
    )
    if (bytes.length > 8 * 2 ** 20) return yield* wrongUsage(`${plain(file)}: the file is larger than 8 MiB`)
    const pem = decodeKey(bytes)
    // Without a passphrase, the broker's error has the command that converts the file.
    const passphrase = Result.isFailure(pem) && pem.failure.isLocked && file !== standardStream
      ? yield* Effect.orElseSucceed(askOnce(`Passphrase of ${plain(file)}`), () => "")
      : ""
    const content = bytes.toString("base64")
    const payload = { name: basename(file), content, encoding: "base64", ...passphrase && { passphrase } } as const
    yield* askAndPrint((api) => api.files.add({ payload }), (added) => [added.name])
  })).pipe(
    Command.withDescription(
      "Upload a file to all nodes, and print the name by which stored settings use it. It reads PEM, DER, PKCS #7, PKCS #12, and schemas in .proto and .json files. If the file has a passphrase, it asks for it, or reads it from standard input."
    ),
    Command.withShortDescription("Upload a certificate, a key, a revocation list or a schema"),
    Command.withExamples([
      { command: `emqttd ctl config set bridges.cloud.ca="$(emqttd ctl files add ca.pem)"` },
      { command: "emqttd ctl files add server.pfx < passphrase.txt" }
    ])
  )

const show = Command.make(
  "show",
  { name },
  (params) => askAndPrint((api) => api.files.show({ params }), ({ content }) => [content.trimEnd()])
).pipe(Command.withDescription("Print an uploaded file, unless it has a private key"))

const remove = Command.make("delete", { name }, (params) =>
  Effect.gen(function* () {
    yield* ask((api) => api.files.remove({ params }))
    yield* print({ deleted: params.name }, () => [`deleted: ${plain(params.name)}`])
  })).pipe(Command.withDescription("Delete an uploaded file that no setting uses"))

export const filesCommand = Command.make("files").pipe(
  Command.withDescription("Manage the certificates, keys and schemas of the stored settings"),
  Command.withSubcommands([list, add, show, remove]),
  inHelp("Set-up", 5)
)
