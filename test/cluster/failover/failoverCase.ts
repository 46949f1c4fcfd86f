// Makes the tests of one case, one for each seed. `make test-failover` sets FAILOVER and runs all cases. Other targets
// run one seed of the cases that are marked `isSample`. docs/internals/testing.md explains the variables.
import { assert, it } from "@effect/vitest"
import * as path from "node:path"
import { onlyIf } from "../../support/applicable.ts"
import { projectRoot } from "../../support/brokerCommand.ts"
import { missingHaProxy } from "../../support/HaProxy.ts"
import { mosquittoMissing } from "../../support/Mosquitto.ts"
import type { PostgresDatabase } from "../../support/PostgresServer.ts"
import type { Setup } from "./Service.ts"
import { type Outcome, Site } from "./Site.ts"

export const caseNames = [
  "killed",
  "frozen",
  "gossip",
  "restart",
  "upgrade",
  "move",
  "patroni-switchover",
  "patroni-killed",
  "patroni-frozen",
  "patroni-node",
  "patroni-lagging",
  "sqlite-restart",
  "sqlite-upgrade",
  "killed-sqlite-upgrade",
  "killed-database-upgrade",
  "state-sqlite",
  "state-gossip",
  "state-database"
] as const

export interface Run {
  readonly site: Site
  readonly seed: number
  /** Runs this after the nodes have ended. */
  readonly atEnd: (cleanUp: () => unknown) => void
}

export interface FailoverCase {
  readonly name: (typeof caseNames)[number]
  readonly title: string
  readonly isSample?: boolean
  /** Adds stream readers, shared groups and delayed messages. */
  readonly hasAllKinds?: boolean
  /** The reason why the case cannot run on this machine. */
  readonly missing?: string | undefined
  readonly play: (run: Run) => Promise<void>
  /** Further demands, when all messages have arrived. */
  readonly afterwards?: (site: Site) => Promise<void>
  /** Replaces the demand that the checker finds nothing. Such a case runs only once. */
  readonly expect?: (outcome: Outcome) => void
}

const { CASE, FAILOVER, SEED, SEEDS, TRACE } = process.env
const isWhole = FAILOVER !== undefined
const chosen: ReadonlyArray<string> = isWhole && CASE ? CASE.split(",") : caseNames
const seeds = isWhole ? Array.from({ length: Number(SEEDS || 1) }, (_, index) => Number(SEED || 1) + index) : [1]

if (!chosen.every((name) => caseNames.some((known) => known === name))) {
  throw new Error(`CASE=${CASE}: the cases are ${caseNames.join(", ")}`)
}
if (seeds.length === 0 || !seeds.every(Number.isInteger)) throw new Error("SEED and SEEDS must be whole numbers")

/** All nodes have the same `store.url`, and the database decides who owns a session. */
export const sharing = (database: Pick<PostgresDatabase, "url">): Setup => ({
  storeUrl: () => database.url("emqttd"),
  ownership: "database"
})

const expectNothing = (outcome: Outcome): void => {
  const found = Object.entries(outcome).filter(([, all]) => all.length > 0)
  assert(found.length === 0, found.map(([kind, all]) => `${all.length} ${kind} (${all.slice(0, 3)})`).join("; "))
}

const runOnce = async (
  { afterwards, expect, hasAllKinds = false, name, play }: FailoverCase,
  seed: number
): Promise<void> => {
  const began = performance.now()
  const site = await Site.make(seed, hasAllKinds)
  const cleanUps: Array<() => unknown> = []
  const log = path.join(projectRoot, "dist", "failover", `${name}-${seed}.log`)
  let outcome: Outcome | undefined
  try {
    await play({ site, seed, atEnd: (cleanUp) => cleanUps.push(cleanUp) })
    outcome = await site.outcome(expect === undefined ? undefined : 0)
    const demand = expect ?? expectNothing
    demand(outcome)
    await afterwards?.(site)
    if (TRACE) site.writeLog(log, outcome)
    process.stdout.write(
      `${name}, seed ${seed}: ${site.summary}, ${Math.round((performance.now() - began) / 1000)} s\n`
    )
  } catch (error) {
    site.writeLog(log, outcome ?? {})
    process.stdout.write(`${name}, seed ${seed} has failed. Its log is ${log}\n`)
    throw error
  } finally {
    await site.close()
    for (const cleanUp of cleanUps) await cleanUp()
  }
}

export const failoverCase = (one: FailoverCase): void => {
  const missing = missingHaProxy ?? mosquittoMissing ?? one.missing
  const isWanted = isWhole ? chosen.includes(one.name) : one.isSample === true
  for (const seed of one.expect === undefined ? seeds : seeds.slice(0, 1)) {
    it(`${one.name}, seed ${seed}: ${one.title}`, onlyIf(isWanted), ({ skip }) => {
      if (missing !== undefined) return isWhole ? assert.fail(missing) : skip(missing)
      return runOnce(one, seed)
    })
  }
}
