// Reads the state from a row of the API, also from that of a node of 0.4.0. The dashboard may load this.
import type { DeviceRow } from "../api.ts"
import type { State } from "./causes.ts"

export const stateOfRow = ({ connected_at, state, status }: DeviceRow): State =>
  status ?? (state === "offline" && connected_at === null ? "never_connected" : state)

/** Applies the filter `status`, which the socket of a node of 0.4.0 ignores. */
export const hasStatus = (wanted: State | undefined) => (row: DeviceRow): boolean =>
  wanted === undefined || stateOfRow(row) === wanted

/** Lists fold the ids that came once, unless they are so few. Those are often the first devices of a new broker. */
export const maxUnfolded = 3
