// Decides where the TLS records of a socket end. node:tls has no call for that, and it joins the writes that wait.
// So `TlsRecords` takes the place of the stream's `_write` and `_writev`, which get one batch of writes at a time.
// Invariant: the last record of a batch holds nothing from before its last `tailBytes` bytes.
import type { TLSSocket } from "node:tls"
import { runtime } from "./runtimeName.ts"
import { NodeSocket } from "./TcpNode.ts"
import { fullRecordSize } from "./TlsContext.ts"

/** The lowest value that `setMaxSendFragment` accepts, in bytes. */
const smallestRecordSize = 512

/** Streams pass this with a Buffer. The types of Node.js do not list it. */
const noEncoding = "buffer" as BufferEncoding

type Written = (error?: Error | null) => void

/** A socket of node:tls that follows the argument `tailBytes` of `write`. */
export class RecordSocket extends NodeSocket<TLSSocket> {
  /** The socket's limit for records in bytes, if it is known. */
  maxRecordSize: number | undefined = undefined
  private records: TlsRecords | undefined = undefined

  override write(buffer: Buffer, start: number, end: number, tailBytes?: number): boolean {
    if (tailBytes !== undefined) this.records ??= new TlsRecords(this.socket, this.maxRecordSize)
    if (this.records !== undefined && end > start && this.socket.writable) {
      this.records.tailBytes = tailBytes ?? end - start
    }
    return super.write(buffer, start, end)
  }
}

class TlsRecords {
  /** The length of the tail of the latest write. */
  tailBytes = 0
  private readonly socket: TLSSocket
  private readonly encrypt: (bytes: Buffer, written: Written) => void
  /** 0 if the size of records must not be changed. */
  private readonly maxRecordSize: number
  private recordSize: number

  constructor(socket: TLSSocket, maxRecordSize: number | undefined) {
    const write = socket._write
    this.socket = socket
    this.encrypt = (bytes, written) => write.call(socket, bytes, noEncoding, written)
    // Deno ignores `setMaxSendFragment`, and Node.js cannot raise the size again.
    this.recordSize = this.maxRecordSize = runtime === "bun" ? maxRecordSize ?? 0 : 0
    socket._write = (chunk: Buffer, _, written) => this.send(chunk, written)
    socket._writev = (chunks, written) => this.send(Buffer.concat(chunks.map(({ chunk }) => chunk)), written)
  }

  private send(bytes: Buffer, written: Written): void {
    const { length } = bytes
    const headBytes = length - this.tailBytes
    // If the first record ends within the tail, one write makes both records. That saves a system call.
    const firstRecord = Math.max(headBytes, length >> 1, smallestRecordSize)
    const fits = firstRecord < length && length <= fullRecordSize && firstRecord <= this.maxRecordSize
    if (headBytes > 0 && fits && this.resize(firstRecord)) return this.encrypt(bytes, written)
    if (length > this.recordSize) this.resize(this.maxRecordSize)
    if (headBytes <= 0 || this.tailBytes >= fullRecordSize) return this.encrypt(bytes, written)
    this.encrypt(bytes.subarray(0, headBytes), (error) => {
      if (error || this.socket.destroyed) written(error)
      else this.encrypt(bytes.subarray(headBytes), written)
    })
  }

  /** Returns false if the runtime cannot do it. */
  private resize(size: number): boolean {
    if (size !== this.recordSize && !this.socket.setMaxSendFragment(size)) return false
    this.recordSize = size
    return true
  }
}
