// The checks at the end of each run of a cluster under load, and the report of a run that has failed.
import process from "node:process"
import { assert } from "@effect/vitest"
import type { ChaosRun } from "./ChaosRun.ts"
import { type Findings, nothing } from "./History.ts"

/** `make test-cluster` runs all cases, and `make test-long` only a selection. */
export const isWhole = process.env["CLUSTER_ROUNDS"] !== undefined
export const rounds = Number(process.env["CLUSTER_ROUNDS"] ?? 1)
export const seed = Number(process.env["CLUSTER_SEED"] ?? 1)

/** Pauses the publishers. Checks that all acknowledged messages have arrived and that the nodes agree. */
export const agreed = async (chaos: ChaosRun): Promise<void> => {
  assert.deepStrictEqual(shown(await chaos.findings()), nothing)
  const clients = chaos.publishers.length + chaos.subscribers.length
  chaos.updater.client?.drop()
  assert.deepStrictEqual(await chaos.disagreements({ sessions: clients, connections: clients }), {})
}

/** Runs `agreed` and `also`. Then all clients end their sessions, and the nodes must keep nothing of them. */
export const healed = async (
  chaos: ChaosRun,
  what: string,
  also: () => Promise<void> = () => Promise.resolve()
): Promise<void> => {
  await agreed(chaos)
  await also()
  await chaos.empty()
  assert.deepStrictEqual(await chaos.disagreements({ sessions: 0, connections: 0 }), {})
  process.stdout.write(`${what}, seed ${seed}: ${chaos.acknowledged} messages acknowledged\n`)
}

export const keptTheirSessions = ({ publishers, subscribers }: ChaosRun): void => {
  for (const { name, sessionLost } of [...publishers, ...subscribers]) assert.isFalse(sessionLost, name)
}

/** Keeps only the first few findings of each kind. */
const shown = (findings: Findings): object =>
  Object.fromEntries(
    Object.entries(findings).map((
      [kind, all]
    ) => [kind, all.length > 3 ? [...all.slice(0, 3), all.length, all[all.length - 1]] : all])
  )

/** Prints the state and the logs of a run that has failed. */
export const told = async (chaos: ChaosRun | undefined): Promise<void> => {
  console.error(await chaos?.portrait())
  for (const node of chaos?.farm.nodes ?? []) console.error(`${node.name}\n${node.process.stderr.slice(-4000)}`)
}
