// A socket that passes each call on to another one. WebSockets and the sockets behind a PROXY header extend it.
import type { TcpSocket } from "./Tcp.ts"

export class WrappedSocket implements TcpSocket {
  protected readonly raw: TcpSocket

  constructor(raw: TcpSocket) {
    this.raw = raw
  }

  get remoteAddress(): string {
    return this.raw.remoteAddress
  }

  get remotePort(): number {
    return this.raw.remotePort
  }

  get bufferedBytes(): number {
    return this.raw.bufferedBytes
  }

  write(buffer: Buffer, start: number, end: number): boolean {
    return this.raw.write(buffer, start, end)
  }

  end(): void {
    this.raw.end()
  }

  destroy(): void {
    this.raw.destroy()
  }

  pause(): void {
    this.raw.pause()
  }

  resume(): void {
    this.raw.resume()
  }
}
