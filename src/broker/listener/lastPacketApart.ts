// Tells TLS where the last MQTT packet of each write begins, so that the last record holds no other packet.
// Paho for Python in an event loop, as in Home Assistant, reads one packet each time its socket is readable. It does not
// ask for bytes that are already decrypted. The last record keeps its socket readable until it has read all packets.
import {
  type PeerCertificate,
  type Tcp,
  type TcpHandlers,
  type TcpListenOptions,
  WrappedSocket
} from "../../base/platform/Tcp.ts"

/** `buffer[start..end)` has whole packets. */
const lastPacketBytes = (buffer: Buffer, start: number, end: number): number => {
  let last = start
  for (let at = start; at < end;) {
    last = at++
    let remaining = 0
    for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7) {
      byte = buffer[at++] ?? 0
      remaining += (byte & 0x7f) << shift
    }
    at += remaining
  }
  return end - last
}

export class PacketSocket extends WrappedSocket {
  get peerCertificate(): PeerCertificate | undefined {
    return this.raw.peerCertificate
  }

  /** A caller that writes only a part of a packet passes `tailBytes`. */
  override write(buffer: Buffer, start: number, end: number, tailBytes?: number): boolean {
    return this.raw.write(buffer, start, end, tailBytes ?? lastPacketBytes(buffer, start, end))
  }
}

export const lastPacketApart = (below: Tcp): Tcp => ({
  listen: <S>(options: TcpListenOptions, inner: TcpHandlers<S>) =>
    below.listen<S>(options, {
      open: (socket) => inner.open(new PacketSocket(socket)),
      data: (state, chunk) => inner.data(state, chunk),
      drain: (state) => inner.drain(state),
      close: (state, error) => inner.close(state, error)
    })
})
