// Encodes the frames of a client, whose payload is masked (RFC 6455 section 5.3). All connections share one buffer,
// because a socket uses or copies its bytes before `write` returns.
import { copyBytes } from "../../mqtt/copyBytes.ts"

/** Longer writes become several frames. They need more system calls, but no larger buffer. */
export const longestMasked = 65_532

/** The payload begins at a multiple of four bytes, directly behind the mask. */
const payloadAt = 12
const maskAt = payloadAt - 4
const shared = new ArrayBuffer(payloadAt + longestMasked)
/** Has the bytes of the last frame. */
export const maskedBytes: Buffer = Buffer.from(shared)
const words = new Int32Array(shared)

/** Masks come from a strong source of random numbers, so a publisher cannot choose the bytes on the wire. */
const masks = new Int32Array(1024)
let usedMasks = masks.length
const nextMask = (): number => {
  if (usedMasks === masks.length) {
    crypto.getRandomValues(masks)
    usedMasks = 0
  }
  return masks[usedMasks++] as number
}

/**
 * Puts a frame with source[start..end) into `maskedBytes`, at most `longestMasked` bytes. It begins at the returned
 * position and ends at `endOfMasked`.
 */
export const putMasked = (source: Buffer, start: number, end: number, firstByte = 0x82): number => {
  const length = end - start
  const mask = nextMask()
  copyBytes(source, start, end, maskedBytes, payloadAt)
  words[maskAt / 4] = mask
  for (let at = payloadAt / 4, last = payloadAt + length + 3 >> 2; at < last; at++) {
    words[at] = words[at] as number ^ mask
  }
  if (length < 126) {
    maskedBytes[maskAt - 2] = firstByte
    maskedBytes[maskAt - 1] = 0x80 | length
    return maskAt - 2
  }
  maskedBytes[maskAt - 4] = firstByte
  maskedBytes[maskAt - 3] = 0x80 | 126
  maskedBytes[maskAt - 2] = length >>> 8
  maskedBytes[maskAt - 1] = length & 0xff
  return maskAt - 4
}

export const endOfMasked = (length: number): number => payloadAt + length

/** Masks a control frame of encodeFrame.ts, so that a client may send it. */
export const maskedControl = (frame: Buffer): Buffer => {
  const start = putMasked(frame, 2, frame.length, frame[0])
  return Buffer.from(maskedBytes.subarray(start, endOfMasked(frame.length - 2)))
}
