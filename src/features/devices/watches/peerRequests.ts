// What the watches of a node ask the other nodes. Times travel as ages in ms, so the clocks need not agree.
import { requestKind } from "../../../cluster/requests/RequestKind.ts"
import type { RosterRow } from "./Roster.ts"
import type { TopicRow } from "./WatchedTopics.ts"

/** Null stands for never. A connected device was last seen 0 ms ago. */
export type DeviceAges = readonly [clientId: string, seen: number | null, message: number | null]

/** The response has those of the devices that the node lists. */
export const devicesRequest = requestKind<ReadonlyArray<string>, ReadonlyArray<DeviceAges>>("watched devices")

/** The node takes the topics, and responds with those of which it knows better. */
export const topicsRequest = requestKind<ReadonlyArray<TopicRow>, ReadonlyArray<TopicRow>>("watched topics")

/** The response is true when the node has committed its topics. */
export const saveRequest = requestKind<undefined, boolean>("watched topics save", { limitMillis: 30_000 })

/** The node takes the changes of the sender's roster. */
export const rosterRequest = requestKind<{ readonly node: string; readonly rows: ReadonlyArray<RosterRow> }, boolean>(
  "watched devices roster"
)

/** How many devices of a node each watch covers, and how many of them are not installed. */
type Covered = readonly [
  node: string,
  counts: ReadonlyArray<readonly [watch: string, devices: number, notInstalled: number]>
]

export const coveredRequest = requestKind<ReadonlyArray<Covered>, ReadonlyArray<never>>("watched devices covered")
