// Real processes in network namespaces, under load: splits, slow and lossy networks, and frozen nodes.
import { afterEach, describe, it } from "@effect/vitest"
import { onlyIf } from "../../support/applicable.ts"
import { agreed, healed, isWhole, rounds, seed, told } from "../chaosChecks.ts"
import { noWait } from "../ChaosRun.ts"
import { NetRun } from "./NetRun.ts"
import { isNetworkDenied, networkMissing, type WireQuality } from "./Network.ts"

if (networkMissing !== undefined) console.log(`skipped: ${networkMissing}`)

let run: NetRun | undefined
afterEach(async (context) => {
  if (context.task.result?.state === "fail") await told(run)
  run?.close()
})

interface Fault {
  readonly what: string
  readonly nodes: number
  readonly begin: (run: NetRun) => Promise<void>
  /** Clients move to any node meanwhile, also within their side. */
  readonly hasNoSides?: true
}

const wires = (what: string, quality: WireQuality): Fault => ({
  what,
  nodes: 3,
  begin: (run) => run.wire(quality),
  hasNoSides: true
})

const splitAlone = async (run: NetRun) => {
  const alone = run.pick()
  await run.split([alone], run.others(alone))
}

const faults: ReadonlyArray<Fault> = [
  { what: "two nodes apart", nodes: 2, begin: splitAlone },
  { what: "one node of three apart from the two others", nodes: 3, begin: splitAlone },
  {
    what: "three nodes, each alone",
    nodes: 3,
    begin: (run) => run.split(...run.nodes.map((node) => [node]))
  },
  {
    what: "two of five apart",
    nodes: 5,
    begin: (run) => {
      const some = run.nodes.slice(run.random(4)).slice(0, 2)
      return run.split(some, run.others(...some))
    }
  },
  {
    what: "one node of three does not hear the others",
    nodes: 3,
    begin: (run) => {
      const deaf = run.pick()
      return run.deafen(run.others(deaf), [deaf])
    }
  },
  {
    what: "one node of three is not heard by the others",
    nodes: 3,
    begin: (run) => {
      const mute = run.pick()
      return run.deafen([mute], run.others(mute))
    }
  },
  {
    what: "one of two nodes does not hear the other",
    nodes: 2,
    begin: (run) => {
      const deaf = run.pick()
      return run.deafen(run.others(deaf), [deaf])
    }
  },
  {
    what: "one node of three does not hear one other",
    nodes: 3,
    begin: async (run) => {
      const deaf = run.pick()
      const [mute] = run.others(deaf)
      if (mute !== undefined) await run.deafenOne(mute, deaf)
    }
  },
  {
    what: "one node of three stands still until it is dead",
    nodes: 3,
    begin: (run) => run.stop(run.pick(), "dead")
  },
  {
    what: "one node of three stands still until it is suspected",
    nodes: 3,
    begin: async (run) => {
      await run.stop(run.pick(), "suspect")
      await run.heal()
    },
    hasNoSides: true
  },
  wires("wires of 200 ms", { delay: 200, jitter: 20 }),
  wires("wires that lose 5 %", { loss: 5 }),
  wires("wires of 200 ms that lose 5 % and change the order", { delay: 200, jitter: 50, loss: 5, reorder: 5 }),
  wires("wires of 50,000 bytes a second", { delay: 5, rate: 50_000 })
]

/** Runs under load. Clients may change sides meanwhile. */
const tried = async ({ begin, hasNoSides, nodes, what }: Fault, times: number, hops: number): Promise<void> => {
  run = new NetRun(seed)
  // A client that changes sides leaves its session behind.
  if (hops > 0 && !hasNoSides) run.farm.args = noWait
  await run.begin(nodes)
  for (let time = 0; time < times; time++) {
    run.run()
    await run.progress(100)
    for (let hop = 0; hop < hops; hop++) await run.hop()
    await run.progress(50)
    await begin(run)
    await run.progress(100)
    for (let hop = 0; hop < hops; hop++) await (hasNoSides ? run.hop() : run.hopAcross())
    await run.progress(100)
    await run.heal()
    await run.progress(100)
    if (time < times - 1) await agreed(run)
  }
  await healed(run, `${what}, ${times} times`)
}

const needsNetwork = { skip: networkMissing !== undefined, ...onlyIf(!isNetworkDenied) }
/** In `make test-long`, once, while clients stay where they are. */
const selected = ["one node of three apart from the two others"]

describe(`faults under load, seed ${seed}`, needsNetwork, () => {
  it.each(faults.filter(({ what }) => selected.includes(what)))(
    "$what, and healed",
    (fault) => tried(fault, 1, 0)
  )
})

if (isWhole) {
  describe(`each fault ${rounds} times while clients are on the move, seed ${seed}`, {
    ...needsNetwork,
    timeout: 300_000 + rounds * 30_000
  }, () => {
    it.each(faults.map((one) => [one.what, one] as const))("%s", (_, fault) => tried(fault, rounds, 4))
  })
}
