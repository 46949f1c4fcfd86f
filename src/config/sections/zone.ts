// `[zones.<name>]`: other limits for the clients of listeners that use this zone. It has the keys of [limits],
// [connection], [session] and [queue] in tables of the same names.
// Invariant: a missing key takes its value from the node's table of the same name.
import { connection, type ConnectionSettings } from "./connection.ts"
import { clientLimits, type LimitsSettings } from "./limits.ts"
import { type QueueSettings, sessionQueue } from "./queue.ts"
import { session, type SessionSettings } from "./session.ts"

export interface ZoneSettings {
  readonly name: string
  readonly limits: Partial<{ readonly [Name in keyof typeof clientLimits]: LimitsSettings[Name] }>
  readonly connection: Partial<ConnectionSettings>
  readonly session: Partial<Omit<SessionSettings, "maxSessions">>
  readonly queue: Partial<Omit<QueueSettings, "maxMemoryBytes">>
}

// The number of sessions is a limit of the whole node.
const { maxSessions: _, ...sessionOfZone } = session

export const zoneTables = { limits: clientLimits, connection, session: sessionOfZone, queue: sessionQueue } as const
