// `make simulate`: plays runs of a simulated cluster, checks them and prints a report. docs/testing.md has the variables.
// Exits with 1 if a promise was broken, and with 2 for a bad variable.
import { modes } from "./modes.ts"
import { realMillis, replacePlatform, simulated } from "./platform.ts"
import { sabotages } from "./sabotages.ts"
import { transitions } from "../../../src/cluster/sessions/step.ts"

const refuse = (message: string): never => {
  console.error(`simulate: ${message}`)
  process.exit(2)
}

const numberIn = (name: string, usual: number): number => {
  const value = Number(process.env[name] || usual)
  return Number.isInteger(value) && value > 0 ? value : refuse(`${name} must be a whole number above 0`)
}

const { FAULTS, LOADS, SABOTAGE, SEED, TRACE } = process.env
const first = numberIn("SEED", 1)
const seeds = numberIn("SEEDS", SEED ? 1 : 300)
const modeName = process.env.MODE || "gossip"
if (!Object.hasOwn(modes, modeName)) refuse(`MODE must be one of: ${Object.keys(modes).join(", ")}`)
const { faults, finalFaults } = modes[modeName]
const allFaults = [...faults, ...finalFaults]
const chosen = FAULTS ? FAULTS.split(",") : allFaults
if (chosen.some((fault) => !allFaults.includes(fault))) refuse(`FAULTS must be some of: ${allFaults.join(",")}`)
const isChosen = (fault: string) => chosen.includes(fault)
const mode = { ...modes[modeName], faults: faults.filter(isChosen), finalFaults: finalFaults.filter(isChosen) }
if (SABOTAGE && !Object.hasOwn(sabotages, SABOTAGE)) {
  refuse(`SABOTAGE must be one of: ${Object.keys(sabotages).join(", ")}`)
}

replacePlatform(sabotages[SABOTAGE])
const { Run } = await import("./Run.ts")
const { playAndCheck } = await import("./check.ts")
const { loads, usualLoads } = await import("./loads/loads.ts")
const allLoads = Object.keys(loads)
const loadNames = LOADS === "none" ? [] : LOADS === "all" ? allLoads : LOADS ? LOADS.split(",") : usualLoads
if (loadNames.some((name) => !allLoads.includes(name))) refuse(`LOADS must be none, or some of: ${allLoads.join(",")}`)
const chosenLoads = allLoads.filter((name) => loadNames.includes(name)).map((name) => loads[name])

const totals = new Map(chosen.map((fault) => [`fault: ${fault}`, 0]))
for (const [phase, event] of transitions) totals.set(`transition: ${phase}, ${event}`, 0)
const began = realMillis()
let played = 0
let failed = 0
// One violation is enough to show a deliberate fault.
while (played < seeds && !(SABOTAGE && failed > 0)) {
  const seed = first + played++
  simulated.isCrowded = seed % 4 === 0
  const run = new Run(mode, chosenLoads, seed, TRACE ? console.log : undefined)
  const { history, publishers, subscribers, world } = run
  const findings = await playAndCheck(run)
  const violations = findings.filter(({ excuse }) => excuse === undefined)
  for (const { excuse, kind, text } of findings) {
    world.trace?.(`${kind}: ${text} (${excuse ?? "violation"})`)
    if (excuse !== undefined) history.count("not promised", `${excuse}, ${kind}`)
  }
  for (const [kind, found] of Map.groupBy(violations, ({ kind }) => kind)) {
    console.log(`seed ${seed}: ${kind} (${found.length}): ${found[0].text}`)
    history.count("seeds with a violation", kind)
  }
  if (violations.length > 0) failed++
  if (played % 500 === 0 && played < seeds) console.log(`${played} seeds so far, ${failed} with a violation`)
  for (const { sent } of publishers) history.count("load", "messages published", sent.length)
  for (const { received } of subscribers) history.count("load", "messages received", received.length)
  for (const { visits } of run.clients) history.count("load", "connections", visits.length)
  history.count("load", "events", world.events)
  history.count("load", "simulated seconds", Math.round(world.now / 1_000))
  for (const [key, count] of history.counts) totals.set(key, (totals.get(key) ?? 0) + count)
}

const millions = totals.get("load: messages published") / 1e6
for (const key of [...totals.keys()].sort()) {
  const count = totals.get(key)
  const rate = key.startsWith("not promised") ? ` (${Math.round(count / millions)} per million messages)` : ""
  console.log(`${String(count).padStart(10)}  ${key}${rate}`)
}
console.log(`${played} seeds, ${failed} with a violation, ${((realMillis() - began) / played).toFixed()} ms for each`)
// The rarest step happens about once in 300 runs. Only gossip with all faults takes every step.
const isExpected = (key: string) => modeName === "gossip" || key.startsWith("fault")
const missed = played >= 3_000 && !FAULTS ? [...totals].filter(([key, count]) => count === 0 && isExpected(key)) : []
for (const [key] of missed) console.log(`never happened: ${key}`)
process.exit(failed + missed.length > 0 ? 1 : 0)
