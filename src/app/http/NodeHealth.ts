// Responds to the startup and readiness probes of this node. Broker.start reports here when a phase is over.
// No check waits, and none fails because another node is down. Otherwise an orchestrator would take healthy
// nodes out of service.
import { Effect } from "effect"
import { SetOnce } from "../../base/std/hooks.ts"
import { refuseAfterOf } from "../../config/sections/store.ts"
import type { Settings } from "../../config/Settings.ts"
import { type ClusteredNode, isInMinority } from "../../manage/cluster/ClusteredNode.ts"
import type { Extensions } from "../../manage/feature/Extensions.ts"
import type { HealthCheck, HealthChecks } from "../../manage/web/health.ts"
import { noticeDisplacedFiles } from "../../store/noticeDisplacedFiles.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import { renewMillis } from "../../store/shared/LeaseWatch.ts"
import type { DurableStore } from "../store/openStore.ts"

const phases = {
  store: "the store is not open yet",
  recovery: "the broker reads sessions and retained messages from the store",
  listeners: "the MQTT listeners are not open yet"
} as const
type Phase = keyof typeof phases

/** The node gets ready after this time, even if other nodes have sent it nothing, in ms. */
const clusterMillis = 10_000

/**
 * True if the stores of all other nodes fail too, as in an outage of their database. A load balancer then has no better
 * node, and this one still serves clean sessions.
 */
const sharesOutage = (node: ClusteredNode): boolean => {
  const { introductions, lifecycle, links, membership: { machines }, routes: { parts: { stores } } } = node
  const others = [...links.peers.keys()].filter((name) =>
    !machines.workers.has(name) && introductions.isOwnProcess(name)
  )
  const failing = [...stores.down, ...stores.cutOff]
  return others.length > 0 && !isInMinority(node) && lifecycle.recoveries.size === 0 &&
    others.every((name) => failing.some((one) => machines.areSame(one, name)))
}

export class NodeHealth implements HealthChecks {
  private readonly done = new Set<Phase>()
  private readonly now: () => number
  private hasClusterState: () => boolean = () => false
  private storeError: () => string | undefined = () => undefined
  private certificateError: () => string | undefined = () => undefined
  /** Returns why the node takes no clients although it has started. Undefined means that it takes clients. */
  readonly closedBecause = new SetOnce<() => string | undefined>()

  /** `now` is a monotonic clock in ms. */
  constructor(now: () => number) {
    this.now = now
  }

  finished(phase: Phase): void {
    this.done.add(phase)
  }

  /** The cluster check passes when all linked nodes have sent their subscriptions. After that, it always passes. */
  joined(node: ClusteredNode | undefined): void {
    const since = this.now()
    let isIn = node === undefined
    this.hasClusterState = () => {
      if (isIn || node === undefined) return true
      const { links: { peers }, routes: { routes } } = node
      isIn = this.now() - since >= clusterMillis ||
        (peers.size > 0 && [...peers.keys()].every((name) => routes.isCurrent(name)))
      return isIn
    }
  }

  /**
   * The store check fails while this process or another worker of its node refuses durable clients, unless all
   * other nodes do too. The response names no details, because health checks need no credentials.
   */
  watchStores({ engine, journal }: DurableStore, node: ClusteredNode | undefined, settings: Settings): void {
    const lease = leaseOf(engine)
    const isOwnWorker = (peer: string) => node?.membership.machines.workers.has(peer)
    const cutOffMillis = Math.max(refuseAfterOf(settings.store), 4 * renewMillis)
    // When the lease has run out, other members may take over the sessions. Clients should then go to them.
    const isCutOff = () =>
      lease !== undefined && (lease.age >= cutOffMillis || (lease.hasRunOut && lease.watch.members.length > 1))
    node?.routes.parts.stores.isCutOff.set(isCutOff)
    const ownError = () => {
      if (isCutOff()) return "the database does not respond"
      if (journal.failing !== null) return "the store takes no changes"
      const other = [...node?.routes.parts.stores.down ?? []].find(isOwnWorker)
      return other === undefined ? undefined : `the store of the worker ${other} takes no changes`
    }
    this.storeError = () => {
      // The next probe gets the result.
      Effect.runFork(noticeDisplacedFiles(engine, journal))
      const error = ownError()
      return error !== undefined && node !== undefined && sharesOutage(node) ? undefined : error
    }
  }

  /** The certificate check fails while a listener refuses all clients, because it waits for its certificate. */
  watchCertificates(extensions: Extensions): void {
    this.certificateError = () => extensions.hooks.flatMap((hooks) => hooks.missingCertificate?.() ?? [])[0]
  }

  startup(): ReadonlyArray<HealthCheck> {
    return [this.check("store"), this.check("recovery")]
  }

  ready(): ReadonlyArray<HealthCheck> {
    return [
      { name: "store", error: this.check("store").error ?? this.storeError() },
      this.check("recovery"),
      {
        name: "cluster",
        error: this.hasClusterState() ? undefined : "the subscriptions of the other nodes are not here yet"
      },
      this.check("listeners"),
      { name: "certificate", error: this.certificateError() },
      { name: "open", error: this.closedBecause.value?.() }
    ]
  }

  private check(name: Phase): HealthCheck {
    return { name, error: this.done.has(name) ? undefined : phases[name] }
  }
}
