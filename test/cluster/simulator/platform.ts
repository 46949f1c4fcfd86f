// Puts the simulated world in place of the runtime: clocks, timers, random numbers, sockets and the few files of a node.
// The broker's source has no switch for this. So the simulator needs a process of its own, on Bun, whose loader can replace modules.
import { plugin } from "bun"
import { readFileSync } from "node:fs"
import type { Sabotage } from "./sabotages.ts"
import { Network } from "./Network.ts"
import { World, type WorldEvent } from "./World.ts"

export const realMillis = performance.now.bind(performance)

const firstDate = Date.UTC(2030, 0, 1)

/** The replaced modules use this. */
export const simulated = {
  network: new Network(new World(0)),
  epochs: new Map<string, number>(),
  /** New clients wait for their batches, as on a busy node with many peers. */
  isCrowded: false
}

const imports = `import { Effect } from "effect"; import { simulated } from ${JSON.stringify(import.meta.path)};`

/** The new source of each module, by its path below src. */
const replacements: Record<string, (source: string) => string> = {
  "otp/Scheduler.ts": (source) => source.replace(/^import .* from "node:timers"$/m, ""),
  "platform/runtimeTcp.ts": () =>
    `${imports} export const tcp = { listen: ({ address, port }, handlers) =>
      Effect.acquireRelease(Effect.sync(() => simulated.network.listen(port, handlers)), ({ stop }) => Effect.sync(stop))
        .pipe(Effect.map(({ port, stop }) => ({ address, port, stop: Effect.sync(stop) }))) }`,
  "platform/connect.ts": (source) =>
    `${imports} ${source.replace("export const connect =", "const realConnect =")}
    export const connect = (...given) => simulated.network.connect(...given)`,
  "cluster/routes/ClientPacer.ts": (source) =>
    `${imports} ${source} const { holds } = ClientPacer.prototype
    ClientPacer.prototype.holds = function (goOn, peers, now) {
      if (simulated.isCrowded) this.clients = Infinity
      return holds.call(this, goOn, simulated.isCrowded ? 26 : peers, now)
    }`,
  "platform/memoryLimit.ts": () => "export const memoryLimit = () => 2 ** 40",
  "platform/openFileLimit.ts": () => "export const openFileLimit = () => Infinity",
  "store/aliveFile.ts": () =>
    `${imports} export const aliveAt = () => Effect.succeed(0), markingAlive = () => Effect.never`,
  "cluster/links/localSecret.ts": (source) =>
    `${source.replace("export const localSecretIn =", "const realSecretIn =")}
    export const localSecretIn = async () => ({ file: "", text: "" })`,
  "app/cluster/adoption/standInFolder.ts": () => `${imports} export const standInFolder = () => Effect.void`,
  "app/cluster/nextEpoch.ts": () =>
    `${imports} export const nextEpoch = (folder, now) =>
      Effect.sync(() => simulated.epochs.set(folder, Math.max(now, (simulated.epochs.get(folder) ?? 0) + 1)).get(folder))`
}

/** Effect waits for promises in two places. */
const withSimulatedPromises = (source: string): string =>
  source.replace(/(evaluate|f)\(signal\)\.then\(/g, "whenSettled($1(signal), ")

/** Call this before the broker is imported. */
export const replacePlatform = (sabotage: Sabotage | undefined): void => {
  const changes = Object.fromEntries(Object.entries(replacements).map(([file, change]) => [`src/${file}`, change]))
  if (sabotage !== undefined) {
    changes[sabotage.file] = (source) => {
      if (!source.includes(sabotage.text)) throw new Error(`${sabotage.file} does not have: ${sabotage.text}`)
      return source.replace(sabotage.text, sabotage.replacement)
    }
  }
  plugin({
    name: "simulated platform",
    setup: (loader) => {
      loader.onLoad(
        { filter: /\/effect\/dist\/internal\/effect\.js$/ },
        ({ path }) => ({ loader: "js", contents: withSimulatedPromises(readFileSync(path, "utf8")) })
      )
      for (const [file, change] of Object.entries(changes)) {
        loader.onLoad(
          { filter: new RegExp(`/${file}$`) },
          ({ path }) => ({ loader: "ts", contents: change(readFileSync(path, "utf8")) })
        )
      }
    }
  })
  const world = () => simulated.network.world
  const cancel = (event: WorldEvent | undefined) => {
    if (event !== undefined) event.run = null
  }
  Date.now = () => Math.floor(firstDate + world().now + world().current.clockError)
  performance.now = () => world().now
  Math.random = () => world().random()
  Object.assign(globalThis, {
    setTimeout: (run: () => void, millis = 0) => world().after(Math.max(1, millis), run, world().current),
    setImmediate: (run: () => void) => world().after(0, run, world().current),
    queueMicrotask: (run: () => void) => world().microtasks.push(run),
    whenSettled: (promise, resolved, rejected) => world().whenSettled(promise, resolved, rejected),
    clearTimeout: cancel,
    clearImmediate: cancel
  })
}
