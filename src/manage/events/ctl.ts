// `emqttd ctl events`: what happened to a client or an address. `emqttd ctl clients show` prints events too.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { namedArgument, switchFlag, tenantOfClient } from "../../base/terminal/flags.ts"
import { plain, timeText } from "../../base/terminal/render.ts"
import { inHelp, nodeClient, print, printsJson, wrongUsage } from "../ctl/subcommand.ts"
import type { ClientEvent } from "./api.ts"

const timeOf = (millis: number): string => new Date(millis).toISOString().replace("T", " ").replace("Z", "")

export const eventLines = (events: ReadonlyArray<ClientEvent>): ReadonlyArray<string> =>
  events.map(({ at, event, message, node, times, until }) => {
    const often = times > 1 && event !== "messages_dropped" ? ` (${times} times until ${timeOf(until)})` : ""
    return `${timeOf(at)}  ${plain(message)}${often}${node === undefined ? "" : `  [${plain(node)}]`}`
  })

/** For an error about a client that only the list of devices remembers. */
export const lastSeenLines = (at: number | undefined): ReadonlyArray<string> =>
  at === undefined ? [] : [`It was last seen at ${timeText(at)}. "emqttd ctl devices show" has more.`]

/** Events name their worker only if they come from several. */
export const askEvents = Effect.fnUntraced(
  function* (
    name: string,
    { isAddress = false, tenant }: { readonly isAddress?: boolean; readonly tenant: string | undefined }
  ) {
    const node = yield* nodeClient
    const { events, last_seen_at } = yield* node.ask((api) =>
      isAddress
        ? api.events.ofAddress({ params: { address: name } })
        : api.events.ofClient({ params: { clientId: name }, query: { tenant } })
    )
    if (!node.hasWorkers) return { events, last_seen_at }
    const isOfOneWorker = events.every((event) => event.node === events[0]?.node)
    return { events: events.map(({ node, ...event }) => isOfOneWorker ? event : { ...event, node }), last_seen_at }
  }
)

export const eventsCommand = Command.make("events", {
  name: namedArgument("client-id", "The id of the client, or with --address its address"),
  isAddress: switchFlag("address", "Show the refusals of an address, and its connections that had no client id"),
  tenant: tenantOfClient
}, ({ isAddress, name, tenant }) =>
  Effect.gen(function* () {
    if (isAddress && tenant !== undefined) return yield* wrongUsage("an address has no tenant. Leave out --tenant.")
    const { events, last_seen_at } = yield* askEvents(name, { isAddress, tenant })
    if (events.length > 0 || (yield* printsJson)) {
      return yield* print({ events, last_seen_at }, () => eventLines(events))
    }
    const reason = "It forgets them at a restart, and the oldest beyond the limits of [history]."
    return yield* exitWith(ExitCode.Refused, [
      `emqttd: the node has no events of ${plain(name)}. ${reason}`,
      ...lastSeenLines(last_seen_at)
    ])
  })).pipe(
    Command.withDescription(
      "Show what happened to a client lately: why it was refused or disconnected, and what was denied or dropped. Also works for clients that are away or were never let in."
    ),
    Command.withShortDescription("Show why a client is gone, and what was denied to it"),
    Command.withExamples([
      { command: "emqttd ctl events meter-17" },
      { command: "emqttd ctl events --address 192.168.1.20" }
    ]),
    inHelp("Diagnosis", 1)
  )
