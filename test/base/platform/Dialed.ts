// One attempt of `dial`, with everything that its handlers and `failed` were told.
import { dial, type DialTarget } from "../../../src/base/platform/outbound/dial.ts"
import type { DialFailure } from "../../../src/base/platform/outbound/dialFailure.ts"
import type { TcpHandlers, TcpSocket } from "../../../src/base/platform/Tcp.ts"
import { Happenings } from "./RawClient.ts"

export const plainTls: DialTarget["tls"] = {
  ca: undefined,
  certificate: undefined,
  key: undefined,
  serverName: undefined,
  alpn: [],
  verifyName: true
}

export class Dialed extends Happenings implements TcpHandlers<Dialed> {
  socket: TcpSocket | undefined = undefined
  /** Each call in its order: "open", "drain", "close" or "failed". Chunks are in `chunks`. */
  readonly calls: Array<string> = []
  readonly chunks: Array<Buffer> = []
  bytes = 0
  failure: DialFailure | undefined = undefined
  closeReason: string | undefined = undefined
  readonly cancel: () => void

  constructor(address: string, tls: Partial<DialTarget["tls"]> = {}, timeoutMillis = 30_000) {
    super()
    this.cancel = dial({ address, timeoutMillis, tls: { ...plainTls, ...tls } }, this, (failure) => {
      this.failure = failure
      this.called("failed")
    })
  }

  open(socket: TcpSocket): Dialed {
    this.socket = socket
    this.called("open")
    return this
  }

  data(_: Dialed, chunk: Buffer): void {
    this.chunks.push(chunk)
    this.bytes += chunk.length
    this.happened()
  }

  drain(): void {
    this.called("drain")
  }

  close(_: Dialed, error: string | undefined): void {
    this.closeReason = error
    this.called("close")
  }

  /** Resolves when the connection is open. Throws the failure if there is one. */
  async opened(): Promise<TcpSocket> {
    await this.until(() => this.calls.length > 0)
    if (this.socket === undefined) throw new Error(JSON.stringify(this.failure))
    return this.socket
  }

  async failed(): Promise<DialFailure> {
    await this.until(() => this.calls.length > 0)
    if (this.failure === undefined) throw new Error("the connection is open")
    return this.failure
  }

  get all(): Buffer {
    return Buffer.concat(this.chunks)
  }

  private called(name: string): void {
    this.calls.push(name)
    this.happened()
  }
}
