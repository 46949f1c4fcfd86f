// Encrypts and decrypts the frames of a link after its handshake, with AES-256-GCM and one key for each direction. A
// record is a frame of kind Sealed. It contains a part of the stream of frames, encrypted, and a tag. Used by Link.ts.
// Invariant: the number of a record is its nonce. So a changed, repeated, missing or reordered record cannot be
// decrypted, and its link is closed.
import { createCipheriv, createDecipheriv } from "node:crypto"
import type { TcpSocket } from "../../base/platform/Tcp.ts"
import { FrameKind } from "../Bus.ts"
import { frameHeaderBytes } from "./FrameCutter.ts"

const algorithm = "aes-256-gcm"
const tagBytes = 16
/** Limit of plain bytes in one record. A node must store a whole record before it can check it. */
const maxBytes = 64 * 1024

/** The longest record, as FrameCutter counts: kind, bytes and tag. */
export const longestRecord = 1 + maxBytes + tagBytes

/** A 96-bit number that is used only once for each key. */
class Nonce {
  readonly bytes = Buffer.alloc(12)
  private count = 0

  next(): Buffer {
    this.bytes.writeUIntBE(this.count++, 6, 6)
    return this.bytes
  }
}

export type Writer = Pick<TcpSocket, "write">

export class SealedWriter implements Writer {
  private readonly socket: Writer
  private readonly key: Buffer
  private readonly nonce = new Nonce()
  private record = Buffer.allocUnsafeSlow(1024)

  constructor(socket: Writer, key: Buffer) {
    this.socket = socket
    this.key = key
  }

  write(buffer: Buffer, start: number, end: number): boolean {
    let all = true
    for (let from = start; from < end; from += maxBytes) {
      all = this.seal(buffer.subarray(from, Math.min(from + maxBytes, end)))
    }
    return all
  }

  private seal(plain: Buffer): boolean {
    const size = frameHeaderBytes + plain.length + tagBytes
    // One buffer is enough for all records, because the socket copies unsent bytes.
    if (this.record.length < size) this.record = Buffer.allocUnsafeSlow(Math.max(size, this.record.length * 2))
    const { record } = this
    record.writeUInt32BE(size - 4, 0)
    record[4] = FrameKind.Sealed
    const cipher = createCipheriv(algorithm, this.key, this.nonce.next())
    record.set(cipher.update(plain), frameHeaderBytes)
    cipher.final()
    record.set(cipher.getAuthTag(), frameHeaderBytes + plain.length)
    return this.socket.write(record, 0, size)
  }
}

export class RecordOpener {
  private readonly key: Buffer
  private readonly nonce = new Nonce()

  constructor(key: Buffer) {
    this.key = key
  }

  /**
   * Returns the decrypted bytes, which the caller may keep. Throws a RangeError unless this is the next record of the
   * other node.
   */
  open(kind: number, body: Buffer): Buffer {
    const length = body.length - tagBytes
    if (kind !== FrameKind.Sealed || length < 0) throw new RangeError(`a frame of kind ${kind} that is not encrypted`)
    const decipher = createDecipheriv(algorithm, this.key, this.nonce.next(), { authTagLength: tagBytes })
    decipher.setAuthTag(body.subarray(length))
    const plain = decipher.update(body.subarray(0, length))
    try {
      decipher.final()
    } catch {
      throw new RangeError("a record that was changed in transit, or encrypted with another key")
    }
    return plain
  }
}
