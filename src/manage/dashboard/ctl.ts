// `emqttd ctl dashboard`. It prints only the link on stdout, so that another program can open it.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { printNotice } from "../../base/terminal/printNotice.ts"
import { ask, inHelp, nodeClient, print, printsJson } from "../ctl/subcommand.ts"

export const dashboardCommand = Command.make("dashboard", {}, () =>
  Effect.gen(function* () {
    const node = yield* nodeClient
    const link = yield* ask((api) => api.dashboard.link())
    const url = node.url === undefined ? link.url : node.url + link.path
    yield* print({ url, expires_at: link.expires_at }, () => [url])
    if (!(yield* printsJson)) printNotice("Open this link in a browser. It works once, within ten minutes.")
  })).pipe(
    Command.withDescription(
      "Print a link that opens the pages of the node in a browser and logs you in as administrator. It works once, within ten minutes."
    ),
    Command.withShortDescription("Print a link that logs a browser in"),
    Command.withExamples([
      { command: "emqttd ctl dashboard" },
      { command: 'xdg-open "$(emqttd ctl dashboard)"', description: "Open it at once" }
    ]),
    inHelp("Overview", 5)
  )
