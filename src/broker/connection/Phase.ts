// The phases of a connection from the accepted socket to its end, the ways in which it can end, and its deadlines.
import type { Timed, Timer, TimerWheel } from "../../base/otp/TimerWheel.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Disconnect } from "../../mqtt/Packet.ts"
import { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { type MqttRefusal, ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import { expiryOfInterval } from "./responses.ts"

/**
 * AwaitingConnect: the client has sent no CONNECT. Authenticating: it responds in an exchange of AUTH packets. Opening:
 * authentication or the session has to respond before CONNACK. Waiting: the session or the access rules have to
 * respond. The connection reads no packets in Opening and Waiting.
 */
export const Phase = { AwaitingConnect: 0, Opening: 1, Connected: 2, Waiting: 3, Closed: 4, Authenticating: 5 } as const
export type Phase = (typeof Phase)[keyof typeof Phase]

/** [MQTT-3.1.0-2] [MQTT5-3.1.0-2] */
export const secondConnect = (): ProtocolError =>
  new ProtocolError(ReasonCode.ProtocolError, "MQTT-3.1.0-2", "a second CONNECT")

/** How a connection ended, for its log line and its session. */
export interface Ending {
  readonly publishWill: boolean
  /** The session expiry that DISCONNECT asks for. Undefined: the value from CONNECT applies. */
  readonly expiryMillis: number | undefined
  /** The reason as one word, for `$SYS` (`Presence`). */
  readonly because: string
  /** For the log. Undefined: the client has sent DISCONNECT. */
  readonly reason: string | undefined
  readonly reasonCode?: number
  readonly cause?: MqttRefusal["cause"]
  readonly blame?: MqttRefusal["blame"]
  /** The clause of the protocol error, if one has ended the connection. */
  readonly clause?: string | undefined
}

/** The client or the network has closed the socket. */
export const withoutDisconnect: Ending = {
  publishWill: true,
  expiryMillis: undefined,
  because: "closed",
  reason: "the client or the network closed the connection"
}

/** A load balancer checks the port with an HTTP request. */
export const afterHttpCheck: Ending = {
  ...withoutDisconnect,
  because: "protocol_error",
  reason: "an HTTP request without WebSocket, such as a health check"
}

export const crashedEnding: Ending = {
  ...withoutDisconnect,
  because: "internal_error",
  reason: "an error in the broker"
}

/** The server ends the connection. The reason is the word that EMQX uses, or else the name of the reason code. */
export const endedFor = (reasonCode: number, reason: string): Ending => {
  const because = words.get(reasonCode) ?? reasonName(reasonCode).toLowerCase().replaceAll(" ", "_")
  return { ...withoutDisconnect, because, reason }
}

const brokersReasons = ["server_shutting_down", "server_moved", "kick", crashedEnding.because]

export const isCausedByBroker = ({ because }: Ending): boolean => brokersReasons.includes(because)

const words: ReadonlyMap<number, string> = new Map([
  [ReasonCode.KeepAliveTimeout, "keepalive_timeout"],
  [ReasonCode.SessionTakenOver, "conflict"],
  [ReasonCode.AdministrativeAction, "kick"]
])

/**
 * The client ends the connection. `endsWithSession`: CONNECT asked for a session that ends with it. Throws
 * ProtocolError.
 */
export const endingOf = (settings: Settings, packet: Disconnect, endsWithSession: boolean): Ending => {
  const interval = packet.sessionExpiryInterval
  if (interval !== undefined && interval > 0 && endsWithSession) {
    // Section 3.14.2.2.2: if CONNECT asked for a session that ends with the connection, DISCONNECT cannot extend it.
    throw new ProtocolError(ReasonCode.ProtocolError, "MQTT5-3.14.2.2.2", "session expiry above 0 after 0 in CONNECT")
  }
  return {
    publishWill: packet.reasonCode !== ReasonCode.NormalDisconnection, // [MQTT-3.14.4-3] [MQTT5-3.14.4-3]
    expiryMillis: interval === undefined ? undefined : expiryOfInterval(settings, interval),
    because: "normal",
    reason: undefined,
    reasonCode: packet.reasonCode
  }
}

/**
 * The deadlines of a connection: its client was silent for too long, or its authentication has expired. Each connection
 * has one IdleTimer, and so at most one timer in the broker's wheel. The timer wakes the connection, which then checks
 * which deadline has passed.
 */
export class IdleTimer {
  /** When the client last made progress. In ms, as all times here. */
  lastReceivedAt: number
  /** How long the client may be silent. */
  idleMillis: number
  /** The connection ends at this time, even if the client sends packets. */
  endsAt = Infinity
  private readonly wheel: TimerWheel<Timed>
  private readonly connection: Timed
  private timer: Timer<Timed> | undefined

  constructor(wheel: TimerWheel<Timed>, connection: Timed, now: number, idleMillis: number) {
    this.wheel = wheel
    this.connection = connection
    this.lastReceivedAt = now
    this.idleMillis = idleMillis
    this.timer = wheel.schedule(now + idleMillis, connection)
  }

  get dueAt(): number {
    return Math.min(this.lastReceivedAt + this.idleMillis, this.endsAt)
  }

  /** The timer has fired, and nobody has set it again. */
  get hasFired(): boolean {
    return this.timer !== undefined && !this.timer.active
  }

  /** Infinity stops the timer. */
  set(deadline: number): void {
    const { timer, wheel } = this
    if (deadline === Infinity) {
      if (timer !== undefined) wheel.cancel(timer)
      this.timer = undefined
    } else if (timer === undefined) this.timer = wheel.schedule(deadline, this.connection)
    else wheel.reschedule(timer, deadline)
  }

  stop(): void {
    this.set(Infinity)
  }
}
