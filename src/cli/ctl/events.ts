// Carries out `emqttd ctl events`: asks the node what happened to a client or an address, and prints it.
import { Effect } from "effect"
import type { ClientEvent, Events } from "../../manage/events/api.ts"
import { ExitCode, exitWith } from "../Exit.ts"
import { askThere, type NodeClient, type Target } from "./askNode.ts"
import { print, tellMissing, type Told } from "./questions.ts"
import { plain } from "./render.ts"

/** Formats events, one a line. `emqttd ctl clients show` uses it too. */
export const eventLines = (events: ReadonlyArray<ClientEvent>): ReadonlyArray<string> =>
  events.map(({ at, event, message, node, times, until }) => {
    const often = times > 1 && event !== "messages_dropped" ? ` (${times} times until ${timeOf(until)})` : ""
    return `${timeOf(at)}  ${plain(message)}${often}${node === undefined ? "" : `  [${plain(node)}]`}`
  })

const timeOf = (millis: number): string => new Date(millis).toISOString().replace("T", " ").replace("Z", "")

const combined = (all: ReadonlyArray<Events>): ReadonlyArray<ClientEvent> => {
  const withEvents = all.filter(({ events }) => events.length > 0)
  return withEvents
    .flatMap(({ events, node }) => events.map((event) => withEvents.length > 1 ? { ...event, node } : event))
    .sort((one, other) => one.at - other.at)
}

/** The events of one client, from all workers. */
export const knownEvents = (target: Target, clientId: string) =>
  Effect.map(
    askThere(target, (node) => node.events.ofClient({ params: { clientId } })),
    ({ there }) => combined(there.map(({ answer }) => answer))
  )

const show = <E>(
  target: Target,
  name: string,
  question: (node: NodeClient) => Effect.Effect<Events, E>
): Told =>
  Effect.gen(function* () {
    const { missing, there } = yield* askThere(target, question)
    yield* tellMissing(missing)
    const events = combined(there.map(({ answer }) => answer))
    if (events.length > 0 || target.json) return yield* print(target, { events }, () => eventLines(events))
    return yield* exitWith(ExitCode.Refused, [
      `emqttd: the node has no events of ${
        plain(name)
      }. It forgets them at a restart, and the oldest beyond the limits of [history].`
    ], "NotFound")
  })

export const eventsOfClient = (target: Target, clientId: string): Told =>
  show(target, clientId, (node) => node.events.ofClient({ params: { clientId } }))

export const eventsOfAddress = (target: Target, address: string): Told =>
  show(target, address, (node) => node.events.ofAddress({ params: { address } }))
