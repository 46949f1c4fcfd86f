// Decides whether a QoS 2 PUBLISH repeats the message of a leftover, an exchange that an earlier connection has begun.
// A client that has kept its state repeats such messages. A restarted process uses their identifiers for new ones.
// Plain state of one Incoming, made only if its session has leftovers.
//
// Another digest means a new message, and the same digest with DUP means a repeat. The same digest without DUP can be
// both: some libraries never set DUP, and a sensor may send the same payload twice. It counts as a repeat only while
// nothing speaks against that. In doubt a message is delivered twice, and not lost.
import { type AwaitingPubrel, unknownDigest, unrecordedDigest } from "../../session/AwaitingPubrel.ts"

/** A client repeats its messages right after CONNACK, and before new ones [MQTT-4.6.0-1]. Some mix them a little. */
const repeatsWithinMillis = 10_000
const repeatsWithinMessages = 100

export class Resumption {
  private readonly awaiting: AwaitingPubrel
  private endsAt: number
  /** Once this is true, it stays so: the client has restarted, or equal content says nothing about its messages. */
  private needsDup = false
  private newMessages = 0
  private lastDigest = unknownDigest

  constructor(awaiting: AwaitingPubrel, connectedAt: number) {
    this.awaiting = awaiting
    this.endsAt = connectedAt + repeatsWithinMillis
  }

  /** The identifier is that of a leftover. */
  isRepeat(packetIdentifier: number, digest: number, dup: boolean, now: number): boolean {
    const { awaiting } = this
    const known = awaiting.digestOf(packetIdentifier)
    if (known === unknownDigest) return dup
    if (known === unrecordedDigest) return dup || this.goesOnCounting(packetIdentifier, now)
    if (known === digest && dup) return true
    this.needsDup ||= known !== digest || now > this.endsAt || this.newMessages > repeatsWithinMessages ||
      digest === this.lastDigest ||
      digest === awaiting.digestOf(packetIdentifier - 1) || digest === awaiting.digestOf(packetIdentifier + 1)
    return !this.needsDup
  }

  /**
   * A restarted process counts from 1, or from a random number. So a client has kept its state if its first messages
   * have the high identifiers of leftovers.
   */
  private goesOnCounting(packetIdentifier: number, now: number): boolean {
    return packetIdentifier > repeatsWithinMessages && this.newMessages === 0 && now <= this.endsAt
  }

  /**
   * A repeat or a PUBREL has arrived, or its held acknowledgement leaves. Before the first new message, this restarts
   * the time limit: MQTT.js completes each exchange before it resends the next, so a slow link or a slow store makes its
   * last repeats late.
   */
  onProgress(now: number): void {
    if (this.newMessages === 0) this.endsAt = now + repeatsWithinMillis
  }

  onNewMessage(digest: number): void {
    this.newMessages++
    this.lastDigest = digest
  }
}
