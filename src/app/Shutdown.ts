// The graceful shutdown of a broker. A signal can ask for it during the start too, as soon as other nodes or bridges
// can bring messages. The store has the last changes before the node says goodbye to its cluster.
import { Effect } from "effect"
import { until } from "../base/otp/until.ts"
import { SetOnce, Signal } from "../base/std/hooks.ts"
import type { ConnectionServices } from "../broker/connection/ConnectionServices.ts"
import type { Listeners } from "../broker/listener/Listeners.ts"
import type { SessionServices } from "../broker/session/SessionServices.ts"
import type { ClusteredNode } from "../manage/cluster/ClusteredNode.ts"
import type { Extensions } from "../manage/feature/Extensions.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import type { Core } from "./start/startCore.ts"
import { reportUnstored } from "./store/reportUnstored.ts"

export class Shutdown {
  /** True as soon as the broker is told to stop. Clients may still connect until `hasBegun`. */
  isAnnounced = false
  hasBegun = false
  /** The start sets this before it opens the first listener. */
  readonly listeners = new SetOnce<Listeners>()
  /** Records changes for the last commit. It runs before the clients are disconnected. */
  readonly onBegin = new Signal()
  /** The open event streams of the HTTP API. */
  readonly streams = new Set<{ readonly end: (reason: string) => void }>()
  private readonly services: ConnectionServices
  private readonly sessions: Core["sessions"]
  private readonly extensions: Extensions

  constructor({ services, sessions }: Pick<Core, "services" | "sessions">, extensions: Extensions) {
    this.services = services
    this.sessions = sessions
    this.extensions = extensions
  }

  /**
   * Makes /readyz fail and waits for `node.shutdown_delay`, so that a load balancer can notice. Then it refuses new
   * clients and disconnects the connected ones. MQTT 5 clients get 0x8B. Waits until they have received what was sent
   * to them, for `node.shutdown_timeout` at most.
   */
  readonly run = Effect.fnUntraced(
    { self: this },
    function* (this: Shutdown, clusteredNode: ClusteredNode | undefined) {
      const { extensions, listeners: { value: listeners }, services } = this
      const { shutdownDelayMillis, shutdownTimeoutMillis } = services.settings.node
      this.isAnnounced = true
      if (listeners !== undefined) yield* Effect.sleep(shutdownDelayMillis)
      // The channels of alerts still send this report.
      reportUnstored(services, this.sessions.all())
      yield* extensions.beforeStop
      this.hasBegun = true
      for (const hooks of extensions.hooks) hooks.onStop?.()
      this.onBegin.emit()
      for (const stream of this.streams) stream.end("the broker stops")
      yield* listeners?.stopAccepting ?? Effect.void
      const drained = clusteredNode?.prepareStop() ?? Effect.void
      const open = [...listeners?.open ?? []]
      for (const listener of open) listener.disconnectAll(ReasonCode.ServerShuttingDown, "the server is shutting down")
      yield* Effect.timeoutOption(Effect.forEach(open, ({ emptied }) => emptied), shutdownTimeoutMillis)
      yield* drained
      yield* commitLastBatches(services)
      yield* clusteredNode?.goAway ?? Effect.void
    }
  )
}

const lastCommitMillis = 5_000

/**
 * The last step of a shutdown: waits until the store has committed the last changes of the sessions, for five seconds
 * at most.
 */
export const commitLastBatches = (
  { journal, scheduler }: Pick<SessionServices, "journal" | "scheduler">
): Effect.Effect<unknown> =>
  until(() => !scheduler.busy, 0).pipe(
    // The broker's clock continues from this commit, and a step of the system clock does not count as downtime.
    Effect.andThen(Effect.sync(() => journal.commits.force())),
    Effect.andThen(Effect.callback<void>((resume) => journal.commits.whenIdle(() => resume(Effect.void)))),
    Effect.timeoutOption(lastCommitMillis)
  )
