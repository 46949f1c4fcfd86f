// Logs warnings about other nodes and unknown programs, which may repeat with every connection. Each warning is logged
// once in ten minutes. Its repetitions are logged at level debug. Used for links and for their TLS handshakes.
import type { EventLog } from "../../metrics/EventLog.ts"

const againMillis = 600_000
const mostKept = 1_000

export interface RefusalFields {
  readonly address: string
  readonly node: string | undefined
  readonly reason: string
  readonly hint?: string
}

export class RepeatedLines {
  private readonly log: EventLog
  private readonly clock: () => number
  private readonly loggedAt = new Map<string, number>()

  constructor(log: EventLog, clock: () => number) {
    this.log = log
    this.clock = clock
  }

  warn(line: string, fields: RefusalFields): void {
    const now = this.clock()
    // The key omits the port, which differs for each connection.
    const key = `${line} ${fields.node ?? fields.address.replace(/:\d+$/, "")} ${fields.reason}`
    const before = this.loggedAt.get(key)
    if (before !== undefined && now - before < againMillis) return this.log.debug(line, { ...fields })
    if (this.loggedAt.size >= mostKept) this.loggedAt.clear()
    this.loggedAt.set(key, now)
    this.log.warning(line, { ...fields })
  }
}
