// Checks the messages of the clients in all runs with real processes. It is a pure function. A payload is
// "publisher:serial". Each is published once, and serials grow.

export interface Published {
  readonly name: string
  readonly qos: 1 | 2
  /** Payloads that were acknowledged. */
  readonly acknowledged: ReadonlySet<string>
  /** Payloads that were sent again on another node. Later ones may overtake them: "moving publisher" in the manual. */
  readonly moved?: ReadonlySet<string>
}

export interface Received {
  readonly name: string
  /** In the order of arrival, with repetitions. */
  readonly payloads: ReadonlyArray<string>
  readonly grantedQoS: 1 | 2
  /** Payloads with an open QoS 2 exchange when the client got session present 0. Each entry allows one repetition. */
  readonly unsure?: ReadonlyArray<string>
  /** How often the client got session present 0. Messages for both sessions may arrive twice. */
  readonly losses?: number
  /** The number of ordered sources: the session, and each one that was merged into it. */
  readonly streams?: number
}

export interface Findings {
  /** Acknowledged and missing in a durable session. */
  readonly lost: ReadonlyArray<string>
  /** QoS 2 from end to end, and came more than once. */
  readonly doubled: ReadonlyArray<string>
  /** Acknowledged, and came first after a later one of the same publisher. */
  readonly disordered: ReadonlyArray<string>
}

/** Appends the serial to the run with the nearest lower end, and returns 0. Without such a run it returns the lowest end. */
const appended = (runs: Map<string, Array<number>>, publisher: string, serial: number, most: number): number => {
  const ends = runs.get(publisher) ?? []
  runs.set(publisher, ends)
  let best = -1
  ends.forEach((end, index) => {
    if (end < serial && (best < 0 || end > (ends[best] ?? 0))) best = index
  })
  if (best >= 0) ends[best] = serial
  else if (ends.length < most) ends.push(serial)
  else return Math.min(...ends)
  return 0
}

export const check = (published: ReadonlyArray<Published>, received: ReadonlyArray<Received>): Findings => {
  const lost: Array<string> = []
  const doubled: Array<string> = []
  const disordered: Array<string> = []
  for (const { grantedQoS, losses = 0, name, payloads, streams = 1, unsure = [] } of received) {
    const counts = new Map<string, number>()
    const runs = new Map<string, Array<number>>()
    const sent = new Map(published.map((one) => [one.name, one]))
    for (const payload of payloads) {
      const before = counts.get(payload) ?? 0
      counts.set(payload, before + 1)
      const [publisher = "", serial] = payload.split(":")
      const from = sent.get(publisher)
      if (before > 0 || from?.acknowledged.has(payload) !== true) continue
      const late = appended(runs, publisher, Number(serial), streams)
      if (late > 0 && from.moved?.has(payload) !== true) disordered.push(`${name}: ${payload} after ${late}`)
    }
    for (const payload of unsure) counts.set(payload, Math.max(1, (counts.get(payload) ?? 0) - 1))
    for (const { acknowledged, name: publisher, qos } of published) {
      for (const payload of acknowledged) if (!counts.has(payload)) lost.push(`${name}: ${payload}`)
      if (qos !== 2 || grantedQoS !== 2 || losses > 0) continue
      for (const [payload, count] of counts) {
        if (count > 1 && payload.startsWith(`${publisher}:`)) doubled.push(`${name}: ${payload} x ${count}`)
      }
    }
  }
  return { lost, doubled, disordered }
}

export const nothing: Findings = { lost: [], doubled: [], disordered: [] }
