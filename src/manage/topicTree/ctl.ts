// `emqttd ctl topics tree`.
import { Command } from "effect/cli"
import { optionalArgument, switchFlag, textFlag } from "../../base/terminal/flags.ts"
import { aligned, plain } from "../../base/terminal/render.ts"
import { askAndPrint } from "../ctl/subcommand.ts"
import type { Branches } from "./api.ts"

const branchLines = ({ branches, streams_unread, total }: Branches): ReadonlyArray<string> => [
  ...aligned([
    ["TOPIC", "BELOW", "MESSAGES/S", "RETAINED", "VALUE"],
    ...branches.map((one) => [
      plain(one.topic),
      `${one.children}${one.children_exact ? "" : "+"}`,
      one.messages_per_second.toFixed(1),
      one.retained_preview === undefined ? one.retained ? "yes" : "no" : plain(one.retained_preview),
      plain(one.preview ?? "")
    ]),
    ...total > branches.length ? [[`${total - branches.length} more: use --search`]] : []
  ]),
  ...streams_unread ? ["The broker still reads its streams, so topics may be missing. Run the command again."] : []
]

export const topicTreeCommand = Command.make(
  "tree",
  {
    parent: optionalArgument("topic", "Show the level below this topic"),
    search: textFlag("search", "TEXT", "Show topics at any depth that contain this text, or match this topic filter"),
    loose: switchFlag("loose", "Ignore case and accents in the text of --search. A topic filter stays exact")
  },
  ({ loose, ...query }) =>
    askAndPrint((api) => api.topicTree.branches({ query: { ...query, ...loose && { loose: "true" } } }), branchLines)
).pipe(
  Command.withDescription(
    "Show one level of the published topics. The node then counts messages for two minutes, so run it again for rates and values."
  ),
  Command.withShortDescription("Show one level of the published topics"),
  Command.withExamples([{ command: "emqttd ctl topics tree plant" }])
)
