// An operator sends commands with receipts to two devices and a shared group. One device sleeps until its commands expire,
// or begins a new session. Each state that a receipt shows is compared with what these clients have seen.
import type { Broker } from "../../../../src/app/Broker.ts"
import { circumstancesOf } from "../../../../src/features/receipts/readReceipt.ts"
import { receiptsOn } from "../../../../src/features/receipts/ReceiptsService.ts"
import * as views from "../../../../src/features/receipts/view.ts"
import type { Finding } from "../check.ts"
import type { Site } from "../Machine.ts"
import { plannedFaults } from "../modes.ts"
import { correlationData, expiryInterval, userProperty } from "../packets.ts"
import type { Run } from "../Run.ts"
import type { World } from "../World.ts"
import type { Load } from "./Load.ts"

/** A message that was sent just before its loss arrives within this time, in ms. */
const latencyMillis = 200
const group = "$share/pumps/commands"

/** Records each state that a receipt shows on the brokers that start from now on. */
export const watchReceipts = (site: Site, world: World) => {
  const shown = []
  const { onBroker } = site
  site.onBroker = (broker) => {
    onBroker?.(broker)
    const { receipts: own } = receiptsOn(broker)
    const { apply, onSettled } = own
    const node = broker.services.settings.node.name
    own.apply = (receipt, receiver, holder, change, details) => {
      world.trace?.(`${node}: ${receipt.id} ${receiver.name.replaceAll("\0", "")} ${change} in ${holder}`)
      apply.call(own, receipt, receiver, holder, change, details)
    }
    own.onSettled = (receipt) => {
      const now = circumstancesOf(own, broker, receipt)
      const receivers = views.listed(receipt, now).map((one) => views.rowOf(receipt, one, { now }))
      const view = { ...views.summaryOf(receipt, now), receivers }
      world.trace?.(`${node}: ${view.id} is ${summaryOf(view)}`)
      shown.push({ at: world.now, broker, view })
      onSettled(receipt)
    }
  }

  /**
   * The last view of each receipt. That of its present home counts. A former home shows its own state for a moment: when
   * it has just handed the receipt over, and when it thaws after its adoption.
   */
  const lastViews = (brokers: ReadonlyArray<Broker>) => {
    const isHome = ({ broker, view }) =>
      brokers.includes(broker) && receiptsOn(broker).receipts.all.get(view.id)?.request !== undefined
    return [...new Map([...shown, ...shown.filter(isHome)].map(({ view }) => [view.id, view])).values()]
  }
  return { lastViews, shown }
}

export const receipts = (run: Run): Load => {
  const { history, site, world } = run
  const [operator] = run.addClients("operator", 1)
  const [gate, sleeper] = run.addClients("gate", 2)
  const pumps = run.addClients("pump", 2)
  operator.topicFilter = "outcomes"
  gate.topicFilter = sleeper.topicFilter = "commands"
  for (const pump of pumps) pump.topicFilter = group
  for (const client of [gate, sleeper, ...pumps]) client.workMillis = world.spread(0.1, 100)
  const receivers = new Map([[gate.id, [gate]], [sleeper.id, [sleeper]], [group, pumps]])

  const { lastViews, shown } = watchReceipts(site, world)

  const isPlanned = [...run.plan.faults, ...run.plan.final ? [run.plan.final] : []].every((one) =>
    plannedFaults.includes(one)
  )
  let published = 0
  const publish = () => {
    const payload = `${operator.id}#${++published}`
    const expiry = world.chance(0.3) ? expiryInterval(world.pick([1, 5])) : ""
    const properties = userProperty("emqttd-receipt", "outcomes") + correlationData(payload) + expiry
    operator.publish("commands", payload, run.hasQoS2ForGroups ? world.pick([1, 2]) : 1, false, properties)
  }
  const sleep = () => {
    sleeper.leave(world.pick(["disconnect", "vanish"]))
    sleeper.terms = { ...sleeper.terms, cleanStart: world.chance(0.3) }
    sleeper.connectAfter(world.spread(100, 8_000))
  }
  sleeper.onAccepted = () => sleeper.terms = { ...sleeper.terms, cleanStart: false }

  const timesOf = (name: string, id: string, list: "received" | "ignored" = "received"): ReadonlyArray<number> =>
    receivers.get(name).flatMap((client) => client[list].filter(({ properties }) => properties.includes(id)))
      .map(({ at }) => at)

  const falseClaims = ({ at, view }): ReadonlyArray<string> =>
    [...receivers.keys()].flatMap((name) => {
      const { outcome = view.is_final ? "not subscribed" : "", reason = "" } = view.receivers.find((one) =>
        one.name === name
      ) ?? {}
      const times = timesOf(name, view.id)
      const isEnded = outcome === "lost" || outcome === "not subscribed"
      const isFalse = outcome === "acknowledged"
        ? ![...times, ...timesOf(name, view.id, "ignored")].some((time) => time <= at)
        : isEnded && times.some((time) => time > at + latencyMillis || (outcome !== "lost" && isPlanned))
      return isFalse
        ? `${view.id} says "${outcome} ${reason}" of ${name} at ${at.toFixed()}, who got it at [${times}]`
        : []
    })

  /** A lost store takes the receipts with it, and the outcomes that it had not reported. */
  const unfinished = (): ReadonlyArray<string> => {
    if (history.lostDisks.length > 0) return []
    const last = lastViews(run.brokers)
    const told = operator.received.filter(({ payload }) => JSON.parse(payload).is_final)
    const hadNewSession = operator.visits.filter(({ acceptedAt, sessionPresent }) =>
      acceptedAt < Infinity && !sessionPresent
    )
    const kept = new Set(run.brokers.flatMap((broker) => [...receiptsOn(broker).receipts.all.keys()]))
    const untold = hadNewSession.length > 1
      ? []
      : operator.sent.filter(({ acknowledgedAt, payload }) =>
        acknowledgedAt < Infinity && !told.some(({ properties }) => properties.includes(correlationData(payload)))
      )
    return [
      ...last.filter(({ id, is_final }) => !is_final && kept.has(id))
        .map((view) => `${view.id} still waits: ${summaryOf(view)}`),
      ...last.filter(({ counts }) => isPlanned && counts.unknown > 0)
        .map((view) => `${view.id} does not know, although nothing has failed: ${summaryOf(view)}`),
      ...untold.map(({ payload }) => `${operator.id} has no final outcome of ${payload}`)
    ]
  }

  return {
    beforeFault: (millis) => {
      for (let count = 0; count < 12; count++) world.after(world.spread(1, millis + 1_000), publish)
      if (world.chance(0.6)) world.after(world.between(0, millis), sleep)
    },
    afterFault: async () => publish(),
    // A loss of an old copy counts after half a minute.
    end: async () => {
      const isWaiting = () => history.lostDisks.length === 0 && unfinished().length > 0
      for (let seconds = 0; seconds < 70 && isWaiting(); seconds++) await world.advance(1_000)
    },
    check: () => {
      for (const { receivers: rows } of lastViews(run.brokers)) {
        for (const { outcome, reason = "" } of rows) history.count("load", `receipts: ${outcome} ${reason}`.trim())
      }
      return [...new Set([...shown.flatMap(falseClaims), ...unfinished()])].map((text): Finding => ({
        kind: "receipt",
        text
      }))
    }
  }
}

const summaryOf = ({ receivers, status }): string =>
  `${status} (${receivers.map(({ name, outcome, reason = "" }) => `${name} ${outcome} ${reason}`.trim()).join(", ")})`
