// Plays and checks the run of one seed. Import this file after `replacePlatform`.
import { playAndCheck } from "./check.ts"
import { loads } from "./loads/loads.ts"
import type { LoadName, Mode } from "./modes.ts"
import { realTurn, simulated } from "./platform.ts"
import type { Played } from "./playInProcesses.ts"
import { Run } from "./Run.ts"

export const playSeed = async (
  mode: Mode,
  loadNames: ReadonlyArray<LoadName>,
  seed: number,
  print?: (line: string) => void
): Promise<Played> => {
  const began = process.cpuUsage()
  simulated.isCrowded = seed % 4 === 0
  const run = new Run(mode, loadNames.map((name) => loads[name]), seed, print)
  const { clients, devices, history, world } = run
  const findings = await playAndCheck(run)
  for (const { excuse, kind, text } of findings) {
    world.trace?.(`${kind}: ${text} (${excuse ?? "violation"})`)
    if (excuse !== undefined) history.count("not promised", `${excuse}, ${kind}`)
  }
  const byKind = Map.groupBy(findings.filter(({ excuse }) => excuse === undefined), ({ kind }) => kind)
  for (const kind of byKind.keys()) history.count("seeds with a violation", kind)
  for (const client of clients) {
    if (!devices.includes(client)) history.count("load", "messages published", client.sent.length)
    history.count("load", "messages received", client.received.length)
    history.count("load", "connections", client.visits.length)
  }
  history.count("load", "events", world.events)
  history.count("load", "simulated seconds", Math.round(world.now / 1_000))
  // The runtime frees some objects only between two turns of its event loop.
  await realTurn()
  const { system, user } = process.cpuUsage(began)
  return {
    violations: Array.from(byKind, ([kind, found]) => `seed ${seed}: ${kind} (${found.length}): ${found[0].text}`),
    counts: [...history.counts],
    cpuMillis: (system + user) / 1_000
  }
}
