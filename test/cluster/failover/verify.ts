// Compares the messages of the publishers with those that each receiver got. It is a pure function, and it knows only
// what the clients have seen.
import { check, type Findings, type Published } from "../History.ts"
import type { Attempt } from "./Line.ts"
import type { Sent } from "./Sender.ts"

export interface Receiver {
  readonly name: string
  /** In the order of arrival, with repetitions. */
  readonly payloads: ReadonlyArray<string>
  readonly wants: (topic: string) => boolean
  /** With 1, any message may come twice. */
  readonly qos: 1 | 2
  readonly keepsOrder: boolean
  /** The times in which its session may have moved. */
  readonly moves?: ReadonlyArray<Attempt>
}

export interface Verdict extends Findings {
  /** Nobody has published this payload for this receiver. */
  readonly stray: ReadonlyArray<string>
}

const streamsOf = (sent: ReadonlyArray<Sent>): ReadonlyArray<Published> =>
  [...Map.groupBy(sent, ({ stream }) => stream)].map(([name, messages]) => ({
    name,
    qos: messages[0]?.qos ?? 1,
    acknowledged: new Set(messages.filter(({ isAcknowledged }) => isAcknowledged).map(({ payload }) => payload))
  }))

/** The bridge publishes the messages of its remote broker, and it moves from node to node. */
const hasOneWay = ({ delaySeconds, isResent, topic }: Sent): boolean =>
  !isResent && delaySeconds === 0 && topic.startsWith("local/")

/** A move waits this long for the messages of a publisher's node. */
const barrierMillis = 1_000

/** The manual's exception "interrupted move": the message's node held it for a whole barrier of the move. */
const hasMissed = ({ wait }: Sent, move: Attempt): boolean =>
  wait.from < move.to && wait.to - Math.max(wait.from, move.from) > barrierMillis

/** `early` has the messages that were published before the subscriptions were known everywhere. They may be missing. */
export const verify = (
  sent: ReadonlyArray<Sent>,
  early: ReadonlySet<Sent>,
  receivers: ReadonlyArray<Receiver>
): Verdict => {
  const verdicts = receivers.map(({ keepsOrder, moves = [], name, payloads, qos, wants }): Verdict => {
    const wanted = sent.filter(({ topic }) => wants(topic))
    const owed = wanted.filter((message) => !early.has(message))
    const known = new Set(wanted.map(({ payload }) => payload))
    const ordered = owed.filter((message) => hasOneWay(message) && !moves.some((move) => hasMissed(message, move)))
    const received = [{ name, payloads, grantedQoS: qos }]
    return {
      ...check(streamsOf(owed), received),
      disordered: keepsOrder ? check(streamsOf(ordered), received).disordered : [],
      stray: payloads.filter((payload) => !known.has(payload)).map((payload) => `${name}: ${payload}`)
    }
  })
  const all = (kind: keyof Verdict) => verdicts.flatMap((verdict) => verdict[kind])
  return { lost: all("lost"), doubled: all("doubled"), disordered: all("disordered"), stray: all("stray") }
}

/** The database has lost the commits between these two times, on the monotonic clock. */
export interface Lag {
  readonly from: number
  readonly until: number
  /** The remote broker acknowledges a message before the cluster has it. Those before this time had crossed the bridge. */
  readonly bridgedFrom: number
}

export const isBridged = ({ topic }: Sent): boolean => topic.startsWith("remote/")

/** Finds the message of a finding, which begins with "receiver: payload". */
export const messageFinder = (sent: ReadonlyArray<Sent>): (finding: string) => Sent | undefined => {
  const byPayload = new Map(sent.map((message) => [message.payload, message]))
  return (finding) => byPayload.get(/: (\S+)/.exec(finding)?.[1] ?? "")
}

/**
 * A lag loses the messages that were acknowledged in it. It also loses the receivers' acknowledgements, so older
 * messages may come again. It excuses nothing for later ones.
 */
export const withoutLag = (verdict: Verdict, sent: ReadonlyArray<Sent>, lag: Lag): Verdict => {
  const messageOf = messageFinder(sent)
  const isLater = (finding: string) => (messageOf(finding)?.wait.from ?? Infinity) > lag.until
  const isEarlier = (finding: string) => {
    const message = messageOf(finding)
    return message === undefined || message.wait.to < (isBridged(message) ? lag.bridgedFrom : lag.from)
  }
  return {
    ...verdict,
    lost: verdict.lost.filter((finding) => isEarlier(finding) || isLater(finding)),
    doubled: verdict.doubled.filter(isLater)
  }
}
