// Handles the packets that have arrived, in one turn of a client's connection or of a bridge's connection to its remote
// broker.
import type { Scheduler } from "../otp/Scheduler.ts"
import type { OtherResult } from "./RuleAsking.ts"

export interface FrameSource {
  /** False while no packet may be handled. */
  readonly takesFrames: boolean
  /** Moves the reader to the next packet. Returns false if none has arrived completely. Throws ProtocolError. */
  nextFrame(): boolean
  /** Handles the packet in the reader. */
  onFrame(): void
  /** Reads nothing until the responses are there, then calls `next` in a turn of the connection. */
  awaitResults(next: () => void, other: OtherResult): void
  /** Asks for another turn. */
  wake(): void
}

/** Limit of packets that one connection handles in one turn, so that a busy client does not delay the others. */
const framesPerTurn = 512
/** The cost of a small packet, for `Scheduler.spend`. The router adds the cost of matching and delivering. */
const stepsPerFrame = 8

/**
 * Reads the stream of bytes in its order [MQTT-7.1.1-1] [MQTT5-4.2-1]. Packets are handled one after the other, so their
 * responses have the same order [MQTT-4.6.0-2] [MQTT-4.6.0-3]. Returns false if the turn ended before all were handled.
 */
export const takeFrames = (source: FrameSource, scheduler: Scheduler): boolean => {
  let budget = framesPerTurn
  while (source.takesFrames) {
    if (!source.nextFrame()) return true
    source.onFrame()
    if (--budget > 0 && !scheduler.spend(stepsPerFrame)) continue
    source.wake()
    return false
  }
  return true
}
