// `[zones.<name>]`: other limits for the clients of listeners that use this zone.
// A missing key takes its value from the node's table of the same name.
import { Schema } from "effect"
import { namedSection, partialTableSchema } from "../table.ts"
import { connection } from "./connection.ts"
import { clientLimits } from "./limits.ts"
import { sessionQueue } from "./queue.ts"
import { session } from "./session.ts"

// The number of sessions is a limit of the whole node.
const { maxSessions: _, ...sessionOfZone } = session.fields

export const zoneTables = {
  limits: clientLimits,
  connection: connection.fields,
  session: sessionOfZone,
  queue: sessionQueue
}

const zone = () =>
  Schema.Struct({
    limits: partialTableSchema(zoneTables.limits),
    connection: partialTableSchema(zoneTables.connection),
    session: partialTableSchema(zoneTables.session),
    queue: partialTableSchema(zoneTables.queue)
  })

export const zones = namedSection({
  example: "field",
  hasUniformNames: true,
  hasUniformTables: true,
  isLive: true,
  explanation: `
    Zones have other limits for the clients of some listeners: those with zone = "<name>". The tables
    [zones.<name>.connection], [zones.<name>.session], [zones.<name>.queue] and [zones.<name>.limits] have the keys of
    [connection], [session] (except max_sessions), [queue] (except max_memory) and [limits] (except those of addresses).
    A session stays in the zone in which it was created. For example:
      [zones.field.connection]
      max_packet_size = "4KiB"`,
  fields: {}
}, { schema: zone })
