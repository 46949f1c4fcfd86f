// Operators change stored settings on any node, also on both sides of a split. In the end all nodes have the same
// values in force, and an acknowledged value has given way only to a later or a concurrent change of its key.
// The nodes start with tiny queues, and the first change raises the limit. So a part that keeps its first limit loses messages.
import { Effect, Result } from "effect"
import { changeSettings } from "../../../../src/manage/config/changeSettings.ts"
import { ctlPrincipal, CurrentPrincipal } from "../../../../src/manage/Principal.ts"
import type { Finding } from "../check.ts"
import type { Machine } from "../Machine.ts"
import type { Run } from "../Run.ts"
import type { Load } from "./Load.ts"

/** No run comes near these limits. */
const keys = [
  "queue.capacity",
  "bans.max_bans",
  "overload.max_handshakes",
  "session.max_sessions",
  "delayed.max_messages"
]

interface Change {
  readonly node: string
  readonly key: string
  /** Each change has another number. Undefined: it removes the key. */
  readonly value: number | undefined
  /** The value that the node had. */
  readonly former: unknown
  readonly at: number
  acknowledgedAt: number
  /** True if the response says that another node has applied it. */
  hasSpread: boolean
}

/** Like `emqttd ctl config set`. */
export const configure = ({ broker }: Machine, change: Parameters<typeof changeSettings>[1]) =>
  Effect.provideService(changeSettings(broker, change), CurrentPrincipal, ctlPrincipal)

const storedOn = ({ broker }: Machine) => broker.nodeSettings.revisions.latest.values

const inForceOn = ({ broker }: Machine, key: string): unknown => {
  const [table, field] = key.replace(/_(.)/g, (_, letter) => letter.toUpperCase()).split(".")
  return broker.currentSettings[table][field]
}

/** True if the node of `later` had got `earlier`. */
export const follows = ({ history }: Run, later: Change, earlier: Change): boolean => {
  // A node with a new disk has no settings until it has joined. Its changes count as concurrent, and the cluster wins.
  const keeps = (since: number) =>
    !history.emptied.some(({ at, node }) => node === later.node && at > since && at < later.at)
  return (earlier.value !== undefined && later.former === earlier.value) ||
    (later.node === earlier.node && later.at > earlier.acknowledgedAt && keeps(earlier.at)) ||
    history.rests.some((rest) => rest > earlier.acknowledgedAt && rest < later.at && keeps(rest))
}

export const settings = (run: Run): Load => {
  const { history, world } = run
  run.site.beforeStored = (all) => ({ ...all, queue: { ...all.queue, capacity: 5 } })
  const changes: Array<Change> = []
  const findings: Array<Finding> = []
  let isOver = false

  const change = (machine: Machine, key: string): void => {
    if (isOver || machine.broker?.clusteredNode.state !== "member" || machine.process.frozen !== null) return
    const { name: node } = machine
    const former = storedOn(machine).get(key)
    const removes = key !== keys[0] && former !== undefined && world.chance(0.3)
    const value = removes ? undefined : 100_001 + changes.length
    const made = { node, key, value, former, at: world.now, acknowledgedAt: Infinity, hasSpread: false }
    changes.push(made)
    world.trace?.(`SETTING ${key} = ${value} on ${node}, which has ${former}`)
    machine.run(Effect.result(configure(machine, removes ? { unset: [key] } : { set: { [key]: value } })), (result) => {
      const outcome = Result.isSuccess(result) ? "acknowledged" : "refused"
      world.trace?.(`SETTING ${key} = ${value} on ${node} is ${outcome} ${result.failure?.message ?? ""}`)
      history.count("load", `changes of settings, ${outcome}`)
      if (Result.isFailure(result)) return
      made.acknowledgedAt = world.now
      made.hasSpread = result.success.nodes.some((one) => one.node !== node && one.state === "applied")
    })
  }

  const checkValues = (): void => {
    const stored = storedOn(run.running[0])
    for (const key of new Set([...keys, ...stored.keys()])) {
      const value = stored.get(key)
      const ofKey = changes.filter((one) => one.key === key)
      const sources = ofKey.filter((one) => one.value === value)
      if (value !== undefined && sources.length === 0) {
        findings.push({ kind: "setting", text: `no member has set ${key} = ${value}` })
      }
      for (const one of ofKey) {
        if (one.acknowledgedAt === Infinity || sources.some((source) => !follows(run, one, source))) continue
        const excuse = history.lost.has(one.node) && !one.hasSpread ? "lost disk" : undefined
        findings.push({
          kind: "setting",
          text: `${key} = ${one.value} of ${one.node} is undone: it is ${value}`,
          excuse
        })
      }
    }
  }

  return {
    begin: async () => {
      change(world.pick(run.running), keys[0])
      await run.waitFor(() => changes[0].acknowledgedAt < Infinity ? undefined : "the queue limit is not raised")
    },
    beforeFault: (millis, fault) => {
      const divides = /split|cut|isolation/.test(fault)
      for (const machine of run.machines) {
        if (!world.chance(divides ? 0.8 : 0.25)) continue
        const delay = world.chance(divides ? 0.2 : 0.6) ? world.between(0, millis) : world.spread(millis, 8_000)
        world.after(delay, () => change(machine, world.pick(keys)))
      }
    },
    afterFault: async () => checkValues(),
    unrest: () => {
      const [first] = run.running
      for (const machine of run.running) {
        for (const key of keys) {
          const value = storedOn(machine).get(key)
          if (value !== storedOn(first).get(key)) return `${key} differs on ${first.name} and ${machine.name}`
          if (inForceOn(machine, key) !== (value ?? inForceOn(first, key))) {
            return `${key} is not in force on ${machine.name}`
          }
        }
      }
      return undefined
    },
    end: async () => {
      isOver = true
      await run.rest()
      checkValues()
    },
    check: () => findings
  }
}
