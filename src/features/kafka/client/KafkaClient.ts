// The client of one Kafka cluster: its nodes, its metadata, and the connections. It repeats no request to a node, so
// the sink and the source decide about retries. It connects on demand, and has no timer while it is idle.
import { Effect, type Scope } from "effect"
import { setMaxListeners } from "node:events"
import { hostPort } from "../../../base/platform/hostPort.ts"
import { BoundedMap } from "../../../base/std/BoundedMap.ts"
import { connectToNode, type KafkaNode } from "./connectToNode.ts"
import type { KafkaConnection } from "./KafkaConnection.ts"
import { failureOf, KafkaCode, KafkaFailed, kafkaFailed, VersionMissing } from "./KafkaFailed.ts"
import type { KafkaTarget } from "./KafkaTarget.ts"
import { type LogIn, logInTo } from "./sasl.ts"
import { findCoordinator, type KafkaRequest, metadata } from "./wire.ts"

export interface TopicMetadata {
  /** The node ID of each partition's leader, by the index of the partition. -1 = it has no leader now. */
  readonly leaders: ReadonlyArray<number>
}

export interface Metadata {
  /** "" if the server has none. */
  readonly clusterId: string
  /** Has each topic that was asked for. An error, such as an unknown topic, is not cached. */
  readonly topics: ReadonlyMap<string, TopicMetadata | KafkaFailed>
}

export interface MetadataWish {
  readonly timeoutMillis: number
  /** Kafka is asked for the topics that were cached earlier than this. 0 always asks, also without topics. */
  readonly maxAgeMillis: number
}

export interface KafkaClient {
  /** It never creates a topic. */
  readonly metadata: (topics: ReadonlyArray<string>, wish: MetadataWish) => Effect.Effect<Metadata, KafkaFailed>
  /**
   * Sends a request of wire.ts to a node that `metadata` or `coordinator` has named. It succeeds with any response:
   * the caller reads the error codes, and words them with `failureOf`. After a failure, the outcome is unknown.
   * The time limit includes the connecting, and closes the connection. Requests of one lane keep their order.
   */
  readonly request: <A>(
    nodeId: number,
    request: KafkaRequest<A>,
    timeoutMillis: number
  ) => Effect.Effect<A, KafkaFailed>
  /** Tries one node after the other, and last those that have failed. For a request that may be repeated. */
  readonly requestAny: <A>(request: KafkaRequest<A>, timeoutMillis: number) => Effect.Effect<A, KafkaFailed>
  /** Asks for the node ID of the group's coordinator. */
  readonly coordinator: (group: string, timeoutMillis: number) => Effect.Effect<number, KafkaFailed>
}

/** Topics can come from placeholders. The oldest entry makes room. */
const mostCachedTopics = 10_000
/** A hanging node gets this much of a request that another node can serve. */
const longestTryMillis = 5_000

/** Kafka creates its topic of offsets at the first use of a group, and only if it has a node for each replica. */
const coordinatorAdvice =
  "If this lasts, check that Kafka has as many nodes as its offsets.topic.replication.factor. " +
  "That is 3 by default, and a single node needs 1"

/** One address, with its connections. */
interface Endpoint {
  node: KafkaNode
  readonly lanes: Map<KafkaRequest<unknown>["lane"], Lane>
  /** Times of `performance.now`. 0 = never, or not since its last response. */
  failedAt: number
  askedAt: number
}

interface Lane {
  readonly opened: Promise<KafkaConnection>
  connection?: KafkaConnection
}

const addressOf = ({ host, port }: KafkaNode): string => hostPort(host, port)

class Cluster {
  private readonly target: KafkaTarget
  private readonly closing = new AbortController()
  private readonly logIn: LogIn | undefined
  private readonly endpoints = new Map<string, Endpoint>()
  private readonly connections = new Set<KafkaConnection>()
  private nodes = new Map<number, KafkaNode>()
  private readonly topics = new BoundedMap<string, TopicMetadata & { readonly readAt: number }>(mostCachedTopics, {
    unshared: "missing metadata is fetched again"
  })
  private clusterId: string | undefined

  constructor(target: KafkaTarget) {
    this.target = target
    this.logIn = logInTo(target, this.closing.signal)
    setMaxListeners(0, this.closing.signal)
  }

  close(): void {
    this.closing.abort()
    for (const connection of this.connections) connection.close()
  }

  async request<A>(nodeId: number, request: KafkaRequest<A>, timeoutMillis: number): Promise<A> {
    const node = this.nodes.get(nodeId)
    if (node !== undefined) return this.send(this.endpointOf(node), request, timeoutMillis)
    throw kafkaFailed("unavailable", nodeId < 0 ? "the partition has no leader" : `Kafka node ${nodeId} is down`)
  }

  /** The nodes take turns, because one that has lost its controller responds with old metadata. */
  async requestAny<A>(request: KafkaRequest<A>, timeoutMillis: number): Promise<A> {
    const deadline = performance.now() + timeoutMillis
    const all = new Set([...this.target.brokers, ...this.nodes.values()].map((node) => this.endpointOf(node)))
    const ordered = [...all].sort((one, other) => one.failedAt - other.failedAt || one.askedAt - other.askedAt)
    const failures: Array<KafkaFailed> = []
    for (const endpoint of ordered) {
      endpoint.askedAt = performance.now()
      const left = deadline - endpoint.askedAt
      if (left <= 0) break
      try {
        return await this.send(
          endpoint,
          request,
          endpoint === ordered.at(-1) ? left : Math.min(left / 2, longestTryMillis)
        )
      } catch (error) {
        if (!(error instanceof KafkaFailed)) throw error
        // The other nodes would refuse too.
        if (error instanceof VersionMissing || error.code === KafkaCode.SaslAuthenticationFailed) throw error
        failures.push(error)
      }
    }
    throw failures.find(({ kind }) => kind === "setting") ?? failures[0] ??
      kafkaFailed("unavailable", "no time is left")
  }

  async metadata(names: ReadonlyArray<string>, { maxAgeMillis, timeoutMillis }: MetadataWish): Promise<Metadata> {
    const topics = new Map<string, TopicMetadata | KafkaFailed>()
    const missing: Array<string> = []
    for (const name of new Set(names)) {
      const cached = this.topics.get(name)
      if (cached !== undefined && performance.now() - cached.readAt < maxAgeMillis) topics.set(name, cached)
      else if (isTopicName(name)) missing.push(name)
      else topics.set(name, failureOf(KafkaCode.InvalidTopic, topicSubject(name)))
    }
    if (missing.length > 0 || maxAgeMillis === 0 || this.clusterId === undefined) {
      const response = await this.requestAny(metadata(missing, false), timeoutMillis)
      this.learn(response.clusterId ?? "", response.brokers)
      const byName = new Map(response.topics.map((topic) => [topic.name, topic]))
      for (const name of missing) topics.set(name, this.remember(name, byName.get(name)))
    }
    return { clusterId: this.clusterId ?? "", topics }
  }

  async coordinator(group: string, timeoutMillis: number): Promise<number> {
    const { coordinators: [found] } = await this.requestAny(findCoordinator(0, [group]), timeoutMillis)
    if (found?.errorCode !== 0) {
      const failure = failureOf(found?.errorCode ?? KafkaCode.CoordinatorNotAvailable, `group ${JSON.stringify(group)}`)
      if (failure.code !== KafkaCode.CoordinatorNotAvailable) throw failure
      throw new KafkaFailed({ ...failure, message: `${failure.message}. ${coordinatorAdvice}` })
    }
    this.nodes.set(found.nodeId, { id: found.nodeId, host: found.host, port: found.port })
    return found.nodeId
  }

  private learn(clusterId: string, brokers: ReadonlyArray<KafkaNode & { readonly nodeId: number }>): void {
    if (clusterId !== this.clusterId) this.topics.clear()
    this.clusterId = clusterId
    this.nodes = new Map(brokers.map(({ host, nodeId, port }) => [nodeId, { id: nodeId, host, port }]))
    // The connections of a node that has left end by their deadline, or when they are idle.
    const current = new Set([...this.target.brokers, ...brokers].map(addressOf))
    for (const address of this.endpoints.keys()) if (!current.has(address)) this.endpoints.delete(address)
  }

  private remember(name: string, topic: DescribedTopic | undefined): TopicMetadata | KafkaFailed {
    this.topics.delete(name)
    if (topic?.errorCode !== 0 || topic.partitions.length === 0) {
      return failureOf(topic?.errorCode || KafkaCode.LeaderNotAvailable, topicSubject(name))
    }
    const byIndex = new Map(topic.partitions.map(({ leaderId, partitionIndex }) => [partitionIndex, leaderId]))
    const known = { leaders: topic.partitions.map((_, index) => byIndex.get(index) ?? -1), readAt: performance.now() }
    this.topics.set(name, known)
    return known
  }

  private endpointOf(node: KafkaNode): Endpoint {
    const address = addressOf(node)
    const endpoint = this.endpoints.get(address) ?? { node, lanes: new Map(), failedAt: 0, askedAt: 0 }
    if (node.id !== undefined) endpoint.node = node
    this.endpoints.set(address, endpoint)
    return endpoint
  }

  private async send<A>(endpoint: Endpoint, request: KafkaRequest<A>, timeoutMillis: number): Promise<A> {
    const deadline = performance.now() + timeoutMillis
    try {
      const connection = await this.laneOf(endpoint, request.lane, timeoutMillis).opened
      const response = await connection.send(request, Math.max(1, deadline - performance.now()))
      connection.closeHint = ""
      endpoint.failedAt = 0
      return response
    } catch (error) {
      if (!(error instanceof VersionMissing)) endpoint.failedAt = performance.now()
      throw error
    }
  }

  /** Before a SASL session ends, a new connection takes over. It waits for the responses of the old one. */
  private laneOf({ lanes, node }: Endpoint, name: KafkaRequest<unknown>["lane"], timeoutMillis: number): Lane {
    const present = lanes.get(name)
    const old = present?.connection
    if (
      present !== undefined && (old === undefined || (old.failure === undefined && performance.now() < old.renewAt))
    ) {
      return present
    }
    const { closing: { signal }, connections, logIn, target } = this
    const open = async () => {
      try {
        await old?.retire()
        const connection = lane.connection = await connectToNode({ target, node, logIn, timeoutMillis, signal })
        for (const one of connections) if (one.failure !== undefined) connections.delete(one)
        connections.add(connection)
        if (signal.aborted) connection.close()
        return connection
      } catch (error) {
        lanes.delete(name)
        throw error
      }
    }
    const lane: Lane = { opened: open() }
    lanes.set(name, lane)
    return lane
  }
}

interface DescribedTopic {
  readonly errorCode: number
  readonly partitions: ReadonlyArray<{ readonly partitionIndex: number; readonly leaderId: number }>
}

/** Kafka's rule for the name of a topic. */
export const isTopicName = (name: string): boolean => /^[\w.-]{1,249}$/.test(name) && name !== "." && name !== ".."

const topicSubject = (name: string): string => `topic ${JSON.stringify(name.slice(0, 249))}`

/** Any other rejection is a defect. */
const attempt = <A>(run: () => Promise<A>): Effect.Effect<A, KafkaFailed> =>
  Effect.callback((resume) => {
    run().then(
      (result) => resume(Effect.succeed(result)),
      (error) => resume(error instanceof KafkaFailed ? Effect.fail(error) : Effect.die(error))
    )
  })

/** Opens no connection yet. The end of the scope closes all, and fails their requests. */
export const openKafka = (target: KafkaTarget): Effect.Effect<KafkaClient, never, Scope.Scope> =>
  Effect.map(
    Effect.acquireRelease(Effect.sync(() => new Cluster(target)), (cluster) => Effect.sync(() => cluster.close())),
    (cluster) => ({
      metadata: (topics, wish) => attempt(() => cluster.metadata(topics, wish)),
      request: (nodeId, request, timeoutMillis) => attempt(() => cluster.request(nodeId, request, timeoutMillis)),
      requestAny: (request, timeoutMillis) => attempt(() => cluster.requestAny(request, timeoutMillis)),
      coordinator: (group, timeoutMillis) => attempt(() => cluster.coordinator(group, timeoutMillis))
    })
  )
