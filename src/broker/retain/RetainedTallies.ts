// Counts the retained messages of each owner: their number, their size, and the memory that they take. Plain state.
import type { Ledger } from "../../metrics/ledger/Ledger.ts"
import type { Owner } from "../../metrics/ledger/Owner.ts"
import { Tally } from "../../metrics/ledger/Tally.ts"
import { type Message, wholeSize } from "../../mqtt/Message.ts"

/** Measured as resident memory. */
const bytesOfMessage = 768
const bytesOfLevel = 96

/** An estimate of the memory beside the packet. It assumes that no other topic shares the levels. */
export const overheadOf = ({ levels, text }: { readonly levels: number; readonly text: string }): number =>
  bytesOfMessage + text.length + levels * bytesOfLevel

export const retainedMemory = (message: Message): number => wholeSize(message) + overheadOf(message.topicName)

export class RetainedTallies {
  readonly messages: Tally
  readonly bytes: Tally
  readonly memory = new Tally()

  constructor(ledger?: Ledger) {
    this.messages = ledger?.held.retained_messages ?? new Tally()
    this.bytes = ledger?.held.retained_bytes ?? new Tally()
  }

  add(owner: Owner, sign: 1 | -1, size: number, overhead: number): void {
    this.messages.add(owner, sign)
    this.bytes.add(owner, sign * size)
    this.memory.add(owner, sign * (size + overhead))
  }

  clear(): void {
    for (const tally of [this.messages, this.bytes, this.memory]) tally.clear()
  }
}
