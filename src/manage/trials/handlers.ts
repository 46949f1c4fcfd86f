// Tries drafts of bridges, sinks, channels, message rules and single sign-on, and the tokens of clients.
// Each connection of a dry run has the limits of `[outbound]`, even if its address is in the settings file. Only a
// saved channel and a token are tested as they are, because these tests have to show what would really happen.
import { Effect } from "effect"
import { adviceFor, certificateText, stepText } from "../../features/bridges/dryRun/stepText.ts"
import {
  type AddressDryRun,
  dryRunClientId,
  type StepFailed,
  tryAddress
} from "../../features/bridges/dryRun/tryRemote.ts"
import { dialLimitsOf } from "../../config/guard/dialLimitsOf.ts"
import type { BridgeSettings, Settings, SinkSettings } from "../../config/Settings.ts"
import { shownAddress } from "../../config/shownAddress.ts"
import { openSink } from "../../features/messageRules/openSink.ts"
import { fullReason, type SinkFailed, type SinkHost } from "../../features/messageRules/Sink.ts"
import { columnsError, createTableSql } from "../../features/messageRules/sinks/sql/proposeTable.ts"
import type { TemplateInvalid } from "../../features/messageRules/template.ts"
import { harmlessLimit } from "../../metrics/generalAlerts.ts"
import { validateTopicName } from "../../mqtt/Topic.ts"
import { unknownKinds } from "../../features/alerts/channels/unknownKinds.ts"
import { draftChange, invalid, readOnlyBecause } from "../config/draftChange.ts"
import { Invalid, refuse, Refused } from "../errors.ts"
import type { CurrentPrincipal } from "../Principal.ts"
import { type Handlers, logChange, orNotFound } from "../server/Handlers.ts"
import { type ManagedNode, oncePerNode } from "../server/ManagedNode.ts"
import type {
  BridgeDraft,
  BridgeDryRun,
  ChannelDraft,
  DryRunStep,
  NewTable,
  SinkDraft,
  SinkDryRun,
  SsoDraft,
  TokenDraft,
  TrialsApi
} from "./api.ts"
import { tryChannel } from "../../features/alerts/channels/tryChannel.ts"
import {
  proposeDraftTable,
  requireTableName,
  tableDialectOf,
  tryDraftRule
} from "../../features/messageRules/tryDraftRule.ts"
import { trySso } from "../../features/sso/trySso.ts"

const maxDryRuns = 16
/** Somebody waits for the response, so no step takes longer. */
const longestStepMillis = 10_000
const longestDryRunMillis = 60_000

const runningOn = oncePerNode(() => ({ count: 0 }))

/** Limits the number of concurrent dry runs, and their duration. */
const bounded = <A, E, R>(node: ManagedNode, dryRun: Effect.Effect<A, E, R>): Effect.Effect<A, E | Refused, R> => {
  const running = runningOn(node)
  const refused = (message: string) =>
    Effect.suspend(() => {
      node.services.counters.trials_refused_total++
      node.services.log.warning("dry run refused: a limit was reached", { reason: message }, harmlessLimit)
      return refuse(message)
    })
  const inTime = Effect.timeoutOrElse(dryRun, {
    duration: longestDryRunMillis,
    orElse: () => refused("the dry run has taken more than a minute")
  })
  return Effect.acquireUseRelease(
    Effect.sync(() => ++running.count),
    (count) => count > maxDryRuns ? refused(`${maxDryRuns} dry runs are in progress. Try again in a moment`) : inTime,
    () => Effect.sync(() => running.count--)
  )
}

const hasChange = ({ set = {}, unset = [] }: Omit<ChannelDraft, "name">): boolean =>
  Object.keys(set).length + unset.length > 0

/** A table without a change can be tried even if stored settings are switched off. */
const settingsOf = (
  node: ManagedNode,
  draft: Omit<ChannelDraft, "name">
): Effect.Effect<Settings, Invalid | Refused, CurrentPrincipal> =>
  hasChange(draft)
    ? Effect.map(draftChange(node, draft), ({ after }) => after.settings)
    : Effect.succeed(node.currentSettings)

const named = <A extends { readonly name: string }>(kind: string, tables: ReadonlyArray<A>, name: string) =>
  orNotFound(tables.find((one) => one.name === name), `the draft has no table [${kind}.${name.slice(0, 64)}]`)

const dryRunBridge = Effect.fnUntraced(function* (node: ManagedNode, draft: BridgeDraft) {
  if (draft.publish !== undefined && !validateTopicName(draft.publish)) {
    return yield* new Invalid({ message: "publish: expected a topic without + and #" })
  }
  const settings = yield* settingsOf(node, draft)
  const bridge = yield* named("bridges", settings.bridges, draft.name)
  const connectTimeoutMillis = Math.min(bridge.connectTimeoutMillis, longestStepMillis)
  yield* logChange(node, "bridge tested", { bridge: bridge.name })
  return yield* tryBridge(node, { ...bridge, connectTimeoutMillis, dialLimits: dialLimitsOf(settings) }, draft.publish)
})

const limited = <A extends { readonly timeoutMillis: number }>(table: A, settings: Settings): A => ({
  ...table,
  timeoutMillis: Math.min(table.timeoutMillis, longestStepMillis),
  dialLimits: dialLimitsOf(settings)
})

const dryRunSink = Effect.fnUntraced(function* (node: ManagedNode, draft: SinkDraft) {
  const settings = yield* settingsOf(node, draft)
  const sink = yield* named("sinks", settings.sinks, draft.name)
  yield* logChange(node, "sink tested", { sink: sink.name })
  return yield* trySink(limited(sink, settings), settings.node, draft.template)
})

const dryRunKafkaSource = Effect.fnUntraced(function* (node: ManagedNode, draft: ChannelDraft) {
  const settings = yield* settingsOf(node, draft)
  const source = yield* named("kafka_sources", settings.kafka_sources, draft.name)
  const { trySource } = yield* Effect.promise(() => import("../../features/kafka/source/trySource.ts"))
  yield* logChange(node, "kafka source tested", { source: source.name })
  return yield* trySource(limited(source, settings))
})

export const dryRunChannel = Effect.fnUntraced(function* (node: ManagedNode, draft: ChannelDraft) {
  const settings = yield* settingsOf(node, draft)
  const channel = yield* orNotFound(
    settings.channels.find(({ name }) => name === draft.name),
    `there is no channel ${draft.name.slice(0, 64)}`
  )
  const unknown = unknownKinds(channel)
  if (unknown.length > 0) return yield* invalid(unknown)
  yield* logChange(node, "channel tested", { channel: channel.name })
  if (hasChange(draft)) return yield* tryChannel(node, settings, { ...channel, dialLimits: dialLimitsOf(settings) })
  const tested = yield* tryChannel(node, settings, channel)
  if (tested.ok) node.notifier.current?.retryNow(channel.name)
  return tested
}, (dryRun, node) => bounded(node, dryRun))

const dryRunToken = Effect.fnUntraced(function* (node: ManagedNode, draft: TokenDraft) {
  const settings = yield* settingsOf(node, draft)
  const { tryToken } = yield* Effect.promise(() => import("./tryToken.ts"))
  yield* logChange(node, "token tested")
  return yield* tryToken(node, settings, draft)
})

const dryRunSso = Effect.fnUntraced(function* (node: ManagedNode, draft: SsoDraft) {
  const settings = yield* settingsOf(node, draft)
  yield* logChange(node, "single sign-on tested")
  return yield* trySso(settings, draft)
})

const createTable = Effect.fnUntraced(function* (node: ManagedNode, draft: NewTable) {
  const message = readOnlyBecause(node)
  if (message !== undefined) return yield* new Refused({ message, code: "switched_off" })
  yield* requireTableName(draft.table)
  const settings = yield* settingsOf(node, draft)
  const sink = yield* named("sinks", settings.sinks, draft.name)
  const dialect = yield* tableDialectOf(sink.type)
  const wrong = columnsError(dialect, draft.columns)
  if (wrong !== undefined) return yield* new Invalid({ message: `columns: ${wrong}` })
  yield* openSink(limited(sink, settings), settings.node).pipe(
    Effect.flatMap(({ execute }) => execute?.(createTableSql(dialect, draft.table, draft.columns)) ?? Effect.void),
    Effect.scoped,
    Effect.mapError((failure) => new Refused({ message: fullReason(failure) }))
  )
  yield* logChange(node, "table created", { sink: sink.name, table: draft.table })
})

export const handlers: Handlers<typeof TrialsApi> = (node) => ({
  bridge: ({ payload }) => bounded(node, dryRunBridge(node, payload)),
  sink: ({ payload }) => bounded(node, dryRunSink(node, payload)),
  kafkaSource: ({ payload }) => bounded(node, dryRunKafkaSource(node, payload)),
  channel: ({ payload }) => dryRunChannel(node, payload),
  token: ({ payload }) => bounded(node, dryRunToken(node, payload)),
  sso: ({ payload }) => bounded(node, dryRunSso(node, payload)),
  rule: ({ payload }) => bounded(node, tryDraftRule(node, payload)),
  table: ({ payload }) => bounded(node, proposeDraftTable(node, payload)),
  createTable: ({ payload }) => bounded(node, createTable(node, payload))
})

const addressesAtOnce = 4

const failedStep = (failure: StepFailed, dryRun: AddressDryRun): DryRunStep => {
  const { certificate, reason, step } = failure
  const text = certificate === undefined || step !== "tls" ? reason : `${reason} (${certificateText(certificate)})`
  return { step, ok: false, text, advice: adviceFor(failure, dryRun, "api") }
}

/** Tries all addresses of a bridge at the same time, and describes the steps as `emqttd bridge test` does. */
const tryBridge = Effect.fnUntraced(function* (
  { currentSettings, sessions }: ManagedNode,
  bridge: BridgeSettings,
  publish: string | undefined
): Effect.fn.Return<BridgeDryRun> {
  const brokerName = sessions.bridges.identity?.name
  const clientId = dryRunClientId(bridge, brokerName)
  const tryOne = Effect.fnUntraced(function* (address: string, index: number) {
    const steps: Array<DryRunStep> = []
    const dryRun: AddressDryRun = {
      settings: bridge,
      address,
      // The addresses may be nodes of one cluster, which would disconnect a second client with the same id.
      clientId: index === 0 ? clientId : `${clientId}${index + 1}`,
      brokerName,
      connection: currentSettings.connection,
      isBridgesOwn: false,
      publish,
      onStep: (step) => steps.push({ step: step.step, ok: true, text: stepText(step) })
    }
    const failure = yield* tryAddress(dryRun)
    if (failure !== undefined) steps.push(failedStep(failure, dryRun))
    return { address: shownAddress(address), ok: failure === undefined, steps }
  })
  const addresses = yield* Effect.forEach(bridge.addresses, tryOne, { concurrency: addressesAtOnce })
  return { ok: addresses.every(({ ok }) => ok), addresses }
})

/**
 * Tries a sink step by step: its settings, the way to its target, and the template of a message rule. No result is
 * written.
 */
export const trySink = Effect.fnUntraced(function* (
  settings: SinkSettings,
  host: SinkHost,
  template: string | undefined
): Effect.fn.Return<SinkDryRun> {
  const steps: Array<DryRunStep> = []
  const step = <A, R>(
    name: string,
    work: Effect.Effect<A, SinkFailed | TemplateInvalid, R>,
    textOf: (found: A) => string
  ) =>
    work.pipe(
      Effect.tap((found) => Effect.sync(() => steps.push({ step: name, ok: true, text: textOf(found) }))),
      Effect.mapError((failure): DryRunStep => ({
        step: name,
        ok: false,
        text: failure._tag === "SinkFailed" ? fullReason(failure) : failure.message
      }))
    )
  const all = Effect.gen(function* () {
    const sink = yield* step("settings", openSink(settings, host), () => "the sink has the settings that it needs")
    yield* step("connect", sink.probe, (finding) => finding)
    if (template === undefined) return
    const checked = Effect.flatMap(Effect.fromResult(sink.writer(template)), ({ check }) => check ?? Effect.undefined)
    yield* step("template", checked, (finding) => finding ?? "the template is valid")
  })
  yield* Effect.catch(Effect.scoped(all), (failed) => Effect.sync(() => steps.push(failed)))
  return { ok: steps.every(({ ok }) => ok), steps }
})
