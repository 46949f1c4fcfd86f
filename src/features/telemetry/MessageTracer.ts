// Makes a span for some of the messages. The span begins when the broker handles the PUBLISH. It ends when the broker
// has written to the subscribers on this node. A publisher names its own span in the MQTT 5 user property `traceparent`
// (W3C Trace Context). Subscribers get this property unchanged, so their spans belong to the same trace.
// Invariant: the number of spans stays within the limit, however many messages ask for one.
import { Context, Exit, Option, Tracer } from "effect"
import { shownId, shownTenant } from "../../config/sessionIds.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { Observer } from "../../metrics/Observers.ts"
import type { TurnSource } from "../../metrics/PublishTimes.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { OpenTelemetrySettings } from "./openTelemetry.ts"

export interface ParentSpan {
  readonly traceId: string
  readonly spanId: string
  readonly sampled: boolean
}

/** Returns undefined if the text is not a valid `traceparent`. */
export const parseTraceParent = (text: string): ParentSpan | undefined => {
  const found = /^(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(?:$|-)/.exec(text)
  if (found === null) return undefined
  const [, traceId = "", spanId = "", flags = ""] = found
  return { traceId, spanId, sampled: (Number.parseInt(flags, 16) & 1) === 1 }
}

export class MessageTracer implements Observer {
  private readonly tracer: Tracer.Tracer
  private readonly settings: OpenTelemetrySettings["traces"]
  private readonly counters: Counters
  private left: number
  private renewsAt = 0

  constructor(tracer: Tracer.Tracer, settings: OpenTelemetrySettings["traces"], counters: Counters) {
    this.tracer = tracer
    this.settings = settings
    this.counters = counters
    this.left = settings.most
  }

  published(message: Message, receivers: number, scheduler: TurnSource): void {
    const property = message.properties?.userProperties?.find(([name]) => name === "traceparent")
    const parent = property === undefined ? undefined : parseTraceParent(property[1])
    if (!this.isSampled(parent)) return
    if (scheduler.now >= this.renewsAt) {
      this.renewsAt = scheduler.now + this.settings.everyMillis
      this.left = this.settings.most
    }
    if (this.left === 0) {
      this.counters.traces_dropped_total++
      return
    }
    this.left--
    const span = this.tracer.span({
      name: "publish",
      parent: Option.map(Option.fromUndefinedOr(parent), Tracer.externalSpan),
      annotations: Context.empty(),
      links: [],
      startTime: nowNanos(),
      kind: "server",
      root: parent === undefined,
      sampled: true
    })
    span.attribute("messaging.system", "mqtt")
    span.attribute("messaging.operation.name", "publish")
    span.attribute("messaging.destination.name", message.topic)
    span.attribute("messaging.client.id", shownId(message.publisher))
    const { tenant } = shownTenant(message.publisher)
    if (tenant !== undefined) span.attribute("emqttd.tenant", tenant)
    span.attribute("messaging.message.body.size", message.payloadLength)
    span.attribute("messaging.mqtt.qos", message.qos)
    span.attribute("emqttd.receivers", receivers)
    // The sessions are queued before this task, and all writes of their turn happen before the microtask.
    scheduler.enqueue({ run: () => queueMicrotask(() => span.end(nowNanos(), Exit.void)) })
  }

  private isSampled(parent: ParentSpan | undefined): boolean {
    const { ratio, sampler } = this.settings
    if (sampler.startsWith("parentbased_") && parent !== undefined) return parent.sampled
    if (sampler.endsWith("always_on")) return true
    if (sampler.endsWith("always_off")) return false
    // All programs that see the same trace id decide in the same way.
    const share = parent === undefined ? Math.random() : Number.parseInt(parent.traceId.slice(-13), 16) / 2 ** 52
    return share < ratio
  }
}

const nowNanos = (): bigint => BigInt(Math.round((performance.timeOrigin + performance.now()) * 1_000)) * 1_000n
