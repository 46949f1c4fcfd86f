// `emqttd ctl store`.
import { Command } from "effect/cli"
import { aligned, bytesText, plain, timeText } from "../../base/terminal/render.ts"
import { lockAdvice, lockReason } from "../../store/Losses.ts"
import { askAndPrint, inHelp } from "../ctl/subcommand.ts"
import type { StoreStatus } from "./api.ts"

const lossLines = ({ losses, losses_total }: StoreStatus): ReadonlyArray<string> => [
  ...aligned([
    ["LOSS FOUND", "STATE", "SUBJECT", "ROW"],
    ...losses.map(({ found_at, key, kinds, subject, table }) => [
      timeText(found_at),
      kinds.join(", ") || "other",
      plain(subject ?? "unknown"),
      plain([table, ...key].join(" "))
    ])
  ]),
  ...losses_total > losses.length ? [`and ${losses_total - losses.length} more`] : []
]

const statusLines = (status: StoreStatus): ReadonlyArray<string> => [
  ...aligned([["STATE", "SIZE"], ...Object.entries(status.bytes).map(([kind, bytes]) => [kind, bytesText(bytes)])]),
  "",
  ...status.losses_total === 0 ? ["No loss was found."] : lossLines(status),
  ...status.locked ? ["", `Clients are refused, because ${lockReason}.`, `${lockAdvice}.`] : []
]

const status = Command.make("status", {}, () => askAndPrint((api) => api.store.status(), statusLines)).pipe(
  Command.withDescription("Show the size of each kind of state, and the losses by damage")
)

const acceptLosses = Command.make(
  "accept-losses",
  {},
  () => askAndPrint((api) => api.store.acceptLosses(), ({ accepted }) => [`accepted losses: ${accepted}`])
).pipe(Command.withDescription("Forget the losses, and admit clients again if security records were lost"))

export const storeCommand = Command.make("store").pipe(
  Command.withDescription("Show what the store holds and has lost"),
  Command.withSubcommands([status, acceptLosses]),
  inHelp("Cluster and store", 2)
)
