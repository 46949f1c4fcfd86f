// `make simulate`: plays runs of a simulated cluster, checks them and prints a report. docs/internals/testing.md has
// the variables. Exits with 1 if a promise was broken, and with 2 for a bad variable.
import { extraLoadNames, loadNames, modes } from "./modes.ts"
import { replacePlatform } from "./platform.ts"
import { type Played, playInProcesses } from "./playInProcesses.ts"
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

const { FAULTS, JOB, LOADS, SABOTAGE, SEED, TRACE } = process.env
const first = numberIn("SEED", 1)
const seeds = numberIn("SEEDS", SEED ? 1 : 300)
const modeName = process.env.MODE || "gossip"
if (!Object.hasOwn(modes, modeName)) refuse(`MODE must be one of: ${Object.keys(modes).join(", ")}`)
const { extraFaults, faults, finalFaults } = modes[modeName]
const allFaults = [...faults, ...finalFaults, ...extraFaults]
const chosen = FAULTS ? FAULTS.split(",") : [...faults, ...finalFaults]
if (chosen.some((fault) => !allFaults.includes(fault))) refuse(`FAULTS must be some of: ${allFaults.join(",")}`)
const isChosen = (fault: string) => chosen.includes(fault)
const mode = {
  ...modes[modeName],
  faults: [...faults, ...extraFaults].filter(isChosen),
  finalFaults: finalFaults.filter(isChosen)
}
if (SABOTAGE && !Object.hasOwn(sabotages, SABOTAGE)) {
  refuse(`SABOTAGE must be one of: ${Object.keys(sabotages).join(", ")}`)
}
const allLoads = [...extraLoadNames, ...loadNames]
// The checks of the loads allow for no lost commit.
const wanted = (LOADS || (mode.limits.includes("lost commits") ? "none" : "all")).split(",").flatMap((name) =>
  name === "all" ? loadNames : name === "none" ? [] : name
)
if (wanted.some((name) => !allLoads.includes(name))) refuse(`LOADS must be none, or some of: all,${allLoads.join(",")}`)
const loads = allLoads.filter((name) => wanted.includes(name))
const jobs = TRACE || SABOTAGE ? 1 : Math.min(seeds, numberIn("JOBS", 1))

const totals = new Map(chosen.map((fault) => [`fault: ${fault}`, 0]))
for (const [phase, event] of transitions) totals.set(`transition: ${phase}, ${event}`, 0)
let [played, failed, cpuMillis] = [0, 0, 0]
const report = (one: Played): void => {
  for (const line of one.violations) console.log(line)
  for (const [key, count] of one.counts) totals.set(key, (totals.get(key) ?? 0) + count)
  if (one.violations.length > 0) failed++
  cpuMillis += one.cpuMillis
  if (++played % 250 === 0 && played < seeds) console.log(`${played} seeds so far, ${failed} with a violation`)
}

const playHere = async (job: number, done: (one: Played) => void): Promise<void> => {
  replacePlatform(sabotages[SABOTAGE])
  const { playSeed } = await import("./playSeed.ts")
  for (let seed = first + job; seed < first + seeds; seed += jobs) {
    const one = await playSeed(mode, loads, seed, TRACE ? console.log : undefined)
    done(one)
    // One violation is enough to show a deliberate fault.
    if (SABOTAGE && one.violations.length > 0) return
  }
}

if (jobs === 1) await playHere(0, report)
else if (JOB === undefined) await playInProcesses(jobs, report)
else {
  await playHere(Number(JOB), (one) => console.log(JSON.stringify(one)))
  process.exit(0)
}

const millions = totals.get("load: messages published") / 1e6
for (const key of [...totals.keys()].sort()) {
  const count = totals.get(key)
  const rate = key.startsWith("not promised") ? ` (${Math.round(count / millions)} per million messages)` : ""
  console.log(`${String(count).padStart(10)}  ${key}${rate}`)
}
console.log(`${played} seeds, ${failed} with a violation, ${(cpuMillis / played).toFixed()} ms of CPU for each`)
// The rarest step happens about once in 300 runs. Only gossip with all faults takes every step.
const isExpected = (key: string) => modeName === "gossip" || key.startsWith("fault")
const missed = played >= 3_000 && !FAULTS ? [...totals].filter(([key, count]) => count === 0 && isExpected(key)) : []
for (const [key] of missed) console.log(`never happened: ${key}`)
process.exit(failed + missed.length > 0 || played < seeds ? 1 : 0)
