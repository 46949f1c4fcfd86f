// Gets the births of Sparkplug B from a stream for `emqttd sub --since --sparkplug`, before the history itself. Old
// messages need the births of their time, which mostly lie before the range.
import type { BrokerClient } from "../../bridge/client/BrokerClient.ts"
import { birthFiltersOf } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { isNotice } from "../../session/streams/notices.ts"
import { mostLast } from "../../stream/streamFilter.ts"
import { hasStreams } from "./Replay.ts"

interface Birth {
  readonly topic: string
  readonly payload: Buffer
  readonly time: number
}

export class KeptBirths {
  private readonly topicFilters: ReadonlyArray<string>
  /** After `read`, the oldest comes last. */
  private readonly births: Array<Birth> = []
  private ends = 0
  private onEnd: (() => void) | undefined

  constructor(topics: ReadonlyArray<string>) {
    this.topicFilters = [...new Set(topics.flatMap(birthFiltersOf))].map((one) => `$s/last${mostLast}..now/${one}`)
  }

  /** The session must have no other subscription yet. A refusal shows later, as metrics without names. */
  async read(client: BrokerClient): Promise<void> {
    const { topicFilters } = this
    if (topicFilters.length === 0 || !(await hasStreams(client))) return
    this.onEnd = () => {}
    const codes = await client.subscribe({ topicFilters, qos: 0, options: 0, properties: [] })
    const granted = codes.filter((code) => code < 0x80).length
    while (this.ends < granted) await new Promise<void>((resolve) => this.onEnd = resolve)
    this.onEnd = undefined
    this.births.sort((one, other) => one.time - other.time).reverse()
    await client.unsubscribe(topicFilters, [])
  }

  /** Call it for each message. Returns true if the message has come for `read`. */
  take(topic: string, payload: Buffer, time: number): boolean {
    if (this.onEnd === undefined) return false
    if (!isNotice(topic)) this.births.push({ topic, payload: Buffer.from(payload), time })
    else if (topic.endsWith("/end")) this.ends++
    this.onEnd()
    return true
  }

  /** Gives each birth once, in their order. */
  *upTo(time: number): Iterable<Birth> {
    for (let birth = this.births.at(-1); birth !== undefined && birth.time <= time; birth = this.births.at(-1)) {
      this.births.pop()
      yield birth
    }
  }
}
