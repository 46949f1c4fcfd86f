// Publishes lines as they arrive, perhaps for days. `emqttd pub -l` uses it.
// Invariant: after a lost connection it reconnects, and sends every line again that has no acknowledgement yet.
import { BrokerClient } from "../../bridge/client/BrokerClient.ts"
import { BrokerFailed } from "../../bridge/client/BrokerFailed.ts"
import type { BrokerAccess } from "../../bridge/client/BrokerAccess.ts"
import type { ClientSession } from "../../bridge/client/BrokerClient.ts"
import { reconnect } from "./reconnecting.ts"

export interface LinesRequest {
  readonly broker: BrokerAccess
  readonly session: ClientSession
  readonly trace: ((line: string) => void) | undefined
  readonly warn: (line: string) => void
  /** Limit of lines that wait for their acknowledgement. */
  readonly inflight: number
  readonly publish: (client: BrokerClient, line: Uint8Array) => Promise<void>
}

/** Splits at line feeds and removes them. The last line may have none. */
async function* linesOf(input: AsyncIterable<Buffer | string>): AsyncGenerator<Buffer> {
  let rest: Array<Buffer> = []
  for await (const read of input) {
    const chunk = Buffer.from(read)
    let start = 0
    for (let end = chunk.indexOf(10); end !== -1; end = chunk.indexOf(10, start)) {
      yield rest.length === 0 ? chunk.subarray(start, end) : Buffer.concat([...rest, chunk.subarray(start, end)])
      rest = []
      start = end + 1
    }
    if (start < chunk.length) rest.push(chunk.subarray(start))
  }
  if (rest.length > 0) yield Buffer.concat(rest)
}

/** Returns the connection that sent the last line. Rejects if the broker refuses the client. */
export const publishLines = async (
  input: AsyncIterable<Buffer | string>,
  { inflight, broker, publish, session, trace, warn }: LinesRequest
): Promise<BrokerClient> => {
  let isOver = false
  let fail: (error: unknown) => void = () => {}
  const failed = new Promise<never>((_, reject) => fail = reject)
  const watch = {
    trace,
    onLost: ({ message }: BrokerFailed) => {
      warn(`${message}; connecting again every second`)
      connection = reconnect(broker, session, watch, () => isOver)
      connection.catch(fail)
    }
  }
  let connection = BrokerClient.connect(broker, session, watch)

  const send = async (line: Uint8Array): Promise<void> => {
    for (;;) {
      const client = await connection
      try {
        return await publish(client, line)
      } catch (error) {
        // `onLost` has replaced the connection.
        if (!(error instanceof BrokerFailed)) throw error
      }
    }
  }

  const sendAll = async (): Promise<BrokerClient> => {
    const { receiveMaximum } = await connection
    const open = new Set<Promise<void>>()
    for await (const line of linesOf(input)) {
      const sent = send(line)
      open.add(sent)
      sent.then(() => open.delete(sent), fail)
      if (open.size >= Math.min(inflight, receiveMaximum)) await Promise.race(open)
    }
    await Promise.all(open)
    return await connection
  }

  try {
    return await Promise.race([sendAll(), failed])
  } finally {
    isOver = true
  }
}
