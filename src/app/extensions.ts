// The list of the extensions, and how the broker gives them its settings at the start and at a reload.
// Extensions take settings in the order of the list, before clients can connect. A bridge brings messages in at
// once, and these must pass the plugins and the message rules.
import { Effect } from "effect"
import type { OnState } from "../features/bridges/BridgeConnection.ts"
import type { Bridges } from "../features/bridges/Bridges.ts"
import { type ExtensionFailed, type ExtensionHost, LazyExtension } from "../manage/feature/Extension.ts"
import { bridgeFamilies } from "../features/bridges/metrics.ts"
import { RecoveryDetails } from "../manage/cluster/ClusteredNode.ts"
import { reloadFailed } from "../manage/config/alerts.ts"
import { messageRuleFamilies } from "../features/messageRules/metrics.ts"
import { pluginFamilies } from "../features/plugins/metrics.ts"
import { streamFamilies } from "../manage/streams/metrics.ts"
import type { MessageRules } from "../features/messageRules/MessageRules.ts"
import { EventFollowers } from "../metrics/EventFollower.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import { raisedBeside, upkeepFailed } from "../metrics/generalAlerts.ts"
import { Supervisor } from "../base/otp/Supervisor.ts"
import type { Plugins } from "../features/plugins/Plugins.ts"
import { eachRecord } from "../store/eachRecord.ts"
import type { StoreFailure } from "../store/Engine.ts"
import type { Streams } from "../broker/stream/Streams.ts"
import { placementInCluster } from "./cluster/bridgesOfCluster.ts"
import { lazyKafkaSources } from "../features/kafka/lazyKafkaSources.ts"
import { lazyNotifier } from "../features/alerts/channels/lazyNotifier.ts"
import type { LiveSettings } from "../manage/config/LiveSettings.ts"
import { ProgramParts } from "./ProgramParts.ts"
import type { Core, CoreParts } from "./startCore.ts"

/** If a reader of results or a connection to a remote broker crashes, it ends and its owner starts another one. */
const crashes = { times: 100_000, withinMillis: 10_000 }

export type Extensions = Effect.Success<ReturnType<typeof listExtensions>>

export const listExtensions = Effect.fnUntraced(function* (
  parts: CoreParts,
  core: Core,
  onState: OnState
) {
  const { clusteredNode, foundation: { onCrash, onOverload }, store: { engine, losses } } = parts
  const { identity, root, ruleSessions, services, sessions } = core
  const followers = new EventFollowers(services.counters)
  const { plugin } = yield* ProgramParts
  const host: ExtensionHost = {
    services,
    sessions,
    followers,
    onOverload,
    supervise: (name) =>
      Effect.tap(
        Supervisor.make({ name, intensity: crashes, onCrash }),
        (supervisor) => Effect.sync(() => root.startChild(supervisor.asChild))
      ),
    restore: (kind, take) => engine === undefined ? Effect.void : eachRecord(engine, kind, take)
  }
  // Sessions need the streams, so the core has made them. They take settings like the others.
  const streams = yield* LazyExtension.make<Streams>({
    noun: "stream",
    isNeeded: () => true,
    prepare: Effect.succeed(services.streams),
    metrics: (streams) => streamFamilies(streams)
  })
  const plugins = yield* LazyExtension.make<Plugins>({
    noun: "plugin",
    isNeeded: ({ plugins }) => plugins.directory !== "" || plugin !== undefined,
    // If a plugin cannot be loaded, the broker does not know which topics it guards.
    isOptional: ({ plugins }) => plugins.onFailure === "pass",
    prepare: Effect.flatMap(
      Effect.promise(() => import("../features/plugins/Plugins.ts")),
      ({ Plugins }) => Plugins.prepare(host, plugin)
    ),
    metrics: (plugins) => pluginFamilies(plugins.list())
  })
  const { extension: notifier, start: startNotifier } = yield* lazyNotifier(host)
  const messageRules = yield* LazyExtension.make<MessageRules>({
    noun: "message rule",
    // The store may have sessions of message rules that are not in the settings any more. Kafka sources keep their
    // dead letters here.
    isNeeded: ({ kafka_sources, message_rules }) =>
      message_rules.length + kafka_sources.length > 0 || ruleSessions.all().length > 0,
    prepare: Effect.flatMap(
      Effect.promise(() => import("../features/messageRules/MessageRules.ts")),
      ({ MessageRules }) => MessageRules.prepare(host, ruleSessions, notifier)
    ),
    metrics: (messageRules) => messageRuleFamilies(messageRules.list())
  })
  const register = sessions.bridges
  const placement = clusteredNode && placementInCluster(clusteredNode, (yield* RecoveryDetails) === undefined)
  const bridges = yield* LazyExtension.make<Bridges>({
    noun: "bridge",
    isNeeded: ({ bridges }) =>
      !losses.isLocked && (bridges.length > 0 || register.made.length > 0 || register.named().length > 0),
    prepare: Effect.flatMap(
      Effect.promise(() => import("../features/bridges/Bridges.ts")),
      ({ Bridges }) =>
        Bridges.prepare(host, {
          identity,
          placement: placement?.("bridges"),
          onState
        })
    ),
    metrics: (bridges) => bridgeFamilies(bridges.list())
  })
  // Another node of the cluster may make or remove a bridge.
  const fork = Effect.runForkWith(yield* Effect.context<never>())
  let made: string | undefined
  register.follow(() => {
    const before = made
    made = JSON.stringify(register.made)
    if (made !== before) fork(bridges.renew)
  })
  if (losses.isLocked) losses.whenUnlocked(() => fork(bridges.renew))
  const { extension: kafkaSources, start: startKafkaSources } = yield* lazyKafkaSources(
    parts,
    core,
    messageRules,
    placement?.("kafka sources")
  )
  const all: ReadonlyArray<LazyExtension> = [streams, plugins, notifier, messageRules, bridges, kafkaSources]
  return { all, plugins, notifier, startNotifier, messageRules, bridges, kafkaSources, startKafkaSources, followers }
})

/** The first error ends the start, unless its extension is optional. After a later one, a part keeps its settings. */
export const startExtensions = Effect.fnUntraced(
  function* ({ all, plugins }: Extensions, live: LiveSettings, log: EventLog) {
    for (const extension of all) {
      const { isOptional, noun } = extension.definition
      const alerting = extension === plugins ? raisedBeside : upkeepFailed
      yield* Effect.catchTag(
        extension.apply(live.current),
        "ExtensionFailed",
        ({ errors }) =>
          isOptional?.(live.current) === true
            ? Effect.sync(() => errors.forEach((error) => log.error(`${noun} not loaded`, { fault: error }, alerting)))
            : Effect.fail({ message: errors[0] ?? "", exitCode: 78 })
      )
      live.afterChange(({ errors, isReload }) => {
        if (!isReload && extension === plugins) return Effect.void
        const report = (failure: ExtensionFailed | StoreFailure) => {
          for (const error of failure._tag === "ExtensionFailed" ? failure.errors : [failure.message]) {
            log.error(`${noun} not changed`, { fault: error }, reloadFailed)
            errors.push(error)
          }
        }
        return Effect.catch(extension.apply(live.current), (failure) => Effect.sync(() => report(failure)))
      })
    }
  }
)
