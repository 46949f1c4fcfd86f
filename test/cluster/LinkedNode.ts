// A node in this process, with real sockets and a clock that the test advances. It records the frames that it receives.
import { Effect, Scope } from "effect"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import type { BusPart, FrameKind, Peer } from "../../src/cluster/Bus.ts"
import { FrameKind as kinds } from "../../src/cluster/Bus.ts"
import { Cluster } from "../../src/cluster/Cluster.ts"
import { Links, type LinksOptions } from "../../src/cluster/links/Links.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { EventLog } from "../../src/metrics/EventLog.ts"
import { Scheduler } from "../../src/base/otp/Scheduler.ts"
import { tcp } from "../../src/base/platform/runtimeTcp.ts"

export interface LinkedOptions
  extends Partial<Pick<LinksOptions, "epoch" | "versions" | "tls" | "secrets" | "localSecret">> {
  readonly settings?: Partial<LinksOptions["settings"]>
}

export class LinkedNode implements BusPart {
  readonly kinds = [kinds.Messages, kinds.RoutesDelta]
  readonly seen: Array<string> = []
  readonly logged: Array<string> = []
  /** The lines with level warning. */
  readonly warnings: Array<string> = []
  readonly counters = new Counters()
  readonly links: Links
  readonly cluster: Cluster
  readonly scheduler: Scheduler
  now = 1_700_000_000_000
  port = 0
  /** If this is set, it gets each frame, and the frame is not recorded. */
  onFrame: ((peer: Peer, kind: FrameKind, body: Buffer) => void) | undefined
  private readonly scope = Scope.makeUnsafe()
  private timer: ReturnType<typeof setInterval> | undefined

  constructor(name: string, { settings, ...options }: LinkedOptions = {}) {
    this.scheduler = new Scheduler(() => this.now)
    const log = new EventLog(
      (level, message, fields) => {
        const { address: _, ...rest } = fields
        const line = `${message} ${JSON.stringify(rest)}`
        this.logged.push(line)
        if (level === "warning") this.warnings.push(line)
      },
      () => this.now,
      10_000
    )
    this.links = new Links({
      settings: { ...defaultSettings.cluster, ...settings },
      secrets: ["s3cret"],
      localSecret: { file: "", text: "" },
      name,
      epoch: this.now,
      scheduler: this.scheduler,
      counters: this.counters,
      log,
      wake: () => this.cluster.wake(),
      random: () => 0.5,
      ...options
    })
    this.cluster = new Cluster(this.scheduler, this.links).add(this)
  }

  async listen(address = "127.0.0.1"): Promise<this> {
    const options = { address, port: 0, backlog: 16 }
    const listening = tcp.listen(options, this.links.handlers).pipe(Effect.provideService(Scope.Scope, this.scope))
    this.port = (await Effect.runPromise(listening)).port
    return this
  }

  /** Advances the node's clock by 100 ms every 5 ms, so that time-outs expire. */
  live(): this {
    this.timer ??= setInterval(() => this.pass(100), 5)
    return this
  }

  pass(millis: number): void {
    this.now += millis
    this.cluster.onTimer()
  }

  call(other: LinkedNode): void {
    this.links.dialer.add([{ host: "127.0.0.1", port: other.port }], this.now)
    this.pass(100)
  }

  async close(): Promise<void> {
    if (this.timer !== undefined) clearInterval(this.timer)
    this.cluster.stop()
    await Effect.runPromise(Scope.close(this.scope, Effect.runSync(Effect.exit(Effect.void))))
  }

  linkUp(peer: Peer): void {
    this.seen.push(`up ${peer.name} v${peer.version}`)
  }

  linkDown(peer: Peer): void {
    this.seen.push(`down ${peer.name}`)
  }

  receive(peer: Peer, kind: FrameKind, body: Buffer): void {
    if (this.onFrame !== undefined) return this.onFrame(peer, kind, body)
    this.seen.push(`${peer.name}: ${body}`)
  }

  writable(peer: Peer): void {
    this.seen.push(`writable ${peer.name}`)
  }
}

export const until = async (done: () => boolean): Promise<void> => {
  while (!done()) await new Promise((resolve) => setTimeout(resolve, 1))
}
