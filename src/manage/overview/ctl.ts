// `emqttd ctl load`. It prints what the first page of the dashboard shows.
import { Command } from "effect/cli"
import { aligned } from "../../base/terminal/render.ts"
import { askAndPrint, inHelp } from "../ctl/subcommand.ts"
import type { CurrentLoad } from "./api.ts"

const loadLines = (load: CurrentLoad): ReadonlyArray<string> =>
  aligned([
    ["clients", String(load.clients)],
    ["messages in/s", load.in_per_second.toFixed(1)],
    ["messages out/s", load.out_per_second.toFixed(1)],
    ["dropped/s", load.dropped_per_second.toFixed(1)]
  ])

export const loadCommand = Command.make("load", {}, () => askAndPrint((api) => api.overview.load(), loadLines)).pipe(
  Command.withDescription("Show the number of clients and the rates of messages"),
  Command.withExamples([{ command: "emqttd ctl load" }]),
  inHelp("Overview", 3)
)
