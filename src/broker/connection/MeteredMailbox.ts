// Counts the traffic of a client's connection. Connection and Outlet have no room for further fields, so the counts
// stand in its mailbox.
import type { ClientTraffic } from "../session/ClientConnection.ts"
import type { Outlet } from "../session/outgoing/Outlet.ts"
import type { Incoming } from "./publish/Incoming.ts"
import { ChunkMailbox } from "./takeFrames.ts"

/** These four fields cost 32 bytes for each client. With a fifth, Bun needs a larger block. */
export class MeteredMailbox extends ChunkMailbox {
  bytesReceived = 0
  private bytesInTaken = 0
  private bytesOutTaken = 0
  private messagesOutTaken = 0

  traffic(outlet: Outlet, incoming: Incoming | null): ClientTraffic {
    return {
      bytes_in: this.bytesReceived,
      bytes_out: outlet.bytesSent,
      messages_in: incoming?.messagesReceived ?? 0,
      messages_out: outlet.messagesSent
    }
  }

  takeTraffic(outlet: Outlet, incoming: Incoming | null): ClientTraffic | undefined {
    const all = this.traffic(outlet, incoming)
    const added = {
      bytes_in: all.bytes_in - this.bytesInTaken,
      bytes_out: all.bytes_out - this.bytesOutTaken,
      messages_in: all.messages_in - (incoming?.messagesTaken ?? 0),
      messages_out: all.messages_out - this.messagesOutTaken
    }
    this.bytesInTaken = all.bytes_in
    this.bytesOutTaken = all.bytes_out
    this.messagesOutTaken = all.messages_out
    if (incoming !== null) incoming.messagesTaken = all.messages_in
    return added.bytes_in === 0 && added.bytes_out === 0 && added.messages_in === 0 ? undefined : added
  }
}
