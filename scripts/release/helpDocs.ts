// Collects the help of emqttd and all its subcommands as data, for the manual page. It reads the same definition as the
// program.
import * as NodeServices from "@effect/platform-node/NodeServices"
import { Effect } from "effect"
import { CliConfig, CliOutput, Command, type HelpDoc } from "effect/cli"
import { clientHelpDoc } from "../../src/cli/client/clientHelp.ts"
import { isClientCommand } from "../../src/cli/client/options.ts"
import { cliConfig, loadEmqttd } from "../../src/cli/Emqttd.ts"

const emqttd = await loadEmqttd()

/** Returns the help of `emqttd <path> --help`. */
const helpDocOf = Effect.fnUntraced(function* (path: ReadonlyArray<string>) {
  const [name = ""] = path
  if (isClientCommand(name)) return clientHelpDoc(name)
  let doc: HelpDoc.HelpDoc | undefined
  const presenter: CliOutput.Presenter = {
    present: (event) =>
      Effect.sync(() => {
        if (event._tag === "Help") doc = event.helpDoc
      })
  }
  yield* Command.runWith(emqttd, { version: "0" })([...path, "--help"]).pipe(
    Effect.provideService(CliOutput.Presenter, presenter),
    Effect.provideService(CliConfig.CliConfig, cliConfig),
    Effect.exit
  )
  if (doc === undefined) return yield* Effect.die(new Error(`emqttd ${path.join(" ")} has no help`))
  return doc
})

/** Each command comes before its subcommands. */
const walk: (path: ReadonlyArray<string>) => Effect.Effect<
  ReadonlyArray<HelpDoc.HelpDoc>,
  never,
  NodeServices.NodeServices
> = Effect
  .fnUntraced(function* (path) {
    const doc = yield* helpDocOf(path)
    const docs = [doc]
    for (const group of doc.subcommands ?? []) {
      for (const { name } of group.commands) docs.push(...(yield* walk([...path, name])))
    }
    return docs
  })

export const helpDocs: Effect.Effect<ReadonlyArray<HelpDoc.HelpDoc>> = walk([]).pipe(Effect.provide(NodeServices.layer))
