// What a library does wrong with any broker. docs/guides/client-libraries.md tells users of each.
import type { Variant } from "./Library.ts"
import type { Counts } from "./Trial.ts"

export type Situation = "burst" | "SIGTERM" | "SIGKILL" | "client restart" | "denied publish"

interface Defect {
  readonly cause: string
  readonly variants: ReadonlyArray<Variant>
  readonly situations: ReadonlyArray<Situation>
  readonly qos: ReadonlyArray<1 | 2>
  /** The counts that may be above 0. */
  readonly excuses: ReadonlyArray<`${"publisher" | "subscriber"} ${keyof Counts}` | "unreported">
}

const restarts = ["SIGTERM", "SIGKILL"] as const

export const defects: ReadonlyArray<Defect> = [
  {
    cause: "It passes a message on at its PUBLISH, and does not recognize the repeat on the next connection",
    variants: ["Paho Java 5", "Paho Go 3", "rumqttc 3", "rumqttc 5", "gmqtt 5"],
    situations: restarts,
    qos: [2],
    excuses: ["subscriber doubled"]
  },
  {
    cause: "It forgets incoming exchanges at a reconnect, and closes each connection at the repeated PUBREL",
    variants: ["rumqttc 3", "rumqttc 5"],
    situations: restarts,
    qos: [2],
    excuses: ["subscriber reconnects", "subscriber lost"]
  },
  {
    cause: "After a reconnect with a full window, the messages from its request channel overwrite each other",
    variants: ["rumqttc 3", "rumqttc 5"],
    situations: restarts,
    qos: [1, 2],
    excuses: ["publisher unsent"]
  },
  {
    cause: "It resends in the order of a map, beside new messages",
    variants: ["Paho Go 3"],
    situations: restarts,
    qos: [1, 2],
    excuses: ["publisher reordered"]
  },
  {
    cause: "It resends in the order of its packet identifiers, also if they have wrapped around",
    variants: ["rumqttc 3", "rumqttc 5"],
    situations: restarts,
    qos: [1, 2],
    excuses: ["publisher reordered"]
  },
  {
    cause: "It does not store that it has sent a PUBREL, and resends the PUBLISH",
    variants: ["Paho Go 3"],
    situations: restarts,
    qos: [2],
    excuses: ["publisher repeatsAfterPubrel"]
  },
  {
    cause: "It keeps the CONNECT of an attempt that a proxy has closed, and so sends two on the next connection",
    variants: ["Paho Java 3", "Paho Java 5"],
    situations: restarts,
    qos: [1, 2],
    excuses: ["publisher reconnects", "subscriber reconnects"]
  },
  {
    cause: "A second attempt to connect turns a waiting PUBREL back into a PUBLISH",
    variants: ["Paho Python 3", "Paho Python 5", "aiomqtt 3"],
    situations: restarts,
    qos: [2],
    excuses: ["publisher repeatsAfterPubrel"]
  },
  {
    cause: "It closes the connection at a refusing PUBREC, and resends the message",
    variants: ["Paho Java 5"],
    situations: ["denied publish"],
    qos: [2],
    excuses: ["publisher reconnects", "publisher unsent", "unreported"]
  },
  {
    cause: "A refusing PUBREC does not free the message's place in the window",
    variants: ["rumqttc 5"],
    situations: ["denied publish"],
    qos: [2],
    excuses: ["publisher unsent", "unreported"]
  },
  {
    cause: "gmqtt and the queue of autopaho have no callback for the result of a publish",
    variants: ["gmqtt 5", "autopaho 5"],
    situations: ["denied publish"],
    qos: [1, 2],
    excuses: ["unreported"]
  }
]
