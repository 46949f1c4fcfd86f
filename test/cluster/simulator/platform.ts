// Puts the simulated world in place of the runtime: clocks, timers, random numbers, sockets and the few files of a node.
// The broker's source has no switch for this. So the simulator needs a process of its own, on Bun, whose loader can replace modules.
import { plugin } from "bun"
import { readFileSync } from "node:fs"
import type { Disk } from "./Disk.ts"
import type { Sabotage } from "./sabotages.ts"
import { type Scale, scales } from "./scales.ts"
import { Network } from "./Network.ts"
import { World, type WorldEvent } from "./World.ts"

const realImmediate = setImmediate
export const realTurn = () => new Promise((resolve) => realImmediate(resolve))

const firstDate = Date.UTC(2030, 0, 1)

/** The replaced modules use this. */
export const simulated = {
  network: new Network(new World(0)),
  epochs: new Map<string, number>(),
  files: new Map<string, string>(),
  /** By their directories. */
  disks: new Map<string, Disk>(),
  /** New clients wait for their batches, as on a busy node with many peers. */
  isCrowded: false,
  /** Gets each broker during its start, before it waits for its peers. Returns an effect. */
  host: undefined
}

const scaled = new Set<Scale>()
/** Each one sets a constant of a loaded module. */
const scalers: Array<() => void> = []

/** Holds until the next run begins. */
export const scaleDown = (scale: Scale): void => {
  scaled.add(scale)
  for (const apply of scalers) apply()
}

const followScale = (scale: Scale, usual: number, small: number, set: (value: number) => void): void => {
  scalers.push(() => set(scaled.has(scale) ? small : usual))
  scalers.at(-1)()
}

const withVariables = (source: string, scale: string, constants: Record<string, number>): string =>
  Object.entries(constants).reduce((text, [name, small]) => {
    const declaration = new RegExp(`^(export )?const (${name} = .*)`, "m")
    if (!declaration.test(text)) throw new Error(`scales.ts names a constant that is gone: ${name}`)
    return text.replace(declaration, `$1let $2; followScale("${scale}", ${name}, ${small}, (to) => ${name} = to);`)
  }, source)

/** Begins a run in this world. */
export const enter = (world: World): Network => {
  scaled.clear()
  for (const apply of scalers) apply()
  simulated.epochs.clear()
  simulated.files.clear()
  simulated.disks.clear()
  return simulated.network = new Network(world)
}

const imports = `import { Effect } from "effect"; import { simulated } from ${JSON.stringify(import.meta.path)};`

/** The new source of each module, by its path below src. */
const replacements: Record<string, (source: string) => string> = {
  "base/platform/runtimeTcp.ts": () =>
    `${imports} export const tcp = { listen: ({ address, port }, handlers) =>
      Effect.acquireRelease(Effect.sync(() => simulated.network.listen(port, handlers, address)), ({ stop }) => Effect.sync(stop))
        .pipe(Effect.map(({ port, stop }) => ({ address, port, stop: Effect.sync(stop) }))) }`,
  "base/platform/outbound/connect.ts": (source) =>
    `${imports} ${source.replace("export const connect =", "const realConnect =")}
    export const connect = (...given) => simulated.network.connect(...given)`,
  "cluster/routes/ClientPacer.ts": (source) =>
    `${imports} ${source} const { holds } = ClientPacer.prototype
    ClientPacer.prototype.holds = function (goOn, peers, now) {
      if (simulated.isCrowded) this.clients = Infinity
      return holds.call(this, goOn, simulated.isCrowded ? 26 : peers, now)
    }`,
  "app/start/makeRunningNode.ts": (source) =>
    `import { simulated } from ${JSON.stringify(import.meta.path)}; ${
      source.replace("joined.started.set(broker)", "$&; yield* simulated.host(broker)")
    }`,
  // Names of one letter keep the trace short.
  "config/sections/node.ts": (source) => source.replace("value.length <= 255", "value.length === 1 || $&"),
  "app/store/spaceWarnings.ts": (source) => source.replace(/^const reachableBytes = .*/m, "$& return Infinity"),
  "base/platform/memoryLimit.ts": () => "export const memoryLimit = () => 2 ** 40, isMemorySmall = () => false",
  "base/platform/openFileLimit.ts": () => "export const openFileLimit = () => Infinity",
  "store/aliveFile.ts": () =>
    `${imports} export const aliveAt = () => Effect.succeed(0), markingAlive = () => Effect.never`,
  "cluster/links/localSecret.ts": (source) =>
    `${
      source.replace("export const localSecretIn =", "const realSecretIn =").replace(
        "export const readLocalSecret =",
        "const realRead ="
      )
    }
    const text = "5".repeat(64)
    export const localSecretIn = async (folder) => ({ file: join(folder, fileName), text })
    export const readLocalSecret = async () => text`,
  "manage/config/stored/appliedFile.ts": (source) =>
    `import { simulated } from ${JSON.stringify(import.meta.path)}; ${
      source.replace(/^import .*(dataFiles.ts|node:fs)"$/gm, "")
    }
    const readDataFile = (file) => simulated.files.get(file), replaceDataFile = (file, text) => simulated.files.set(file, text)
    const fs = { rmSync: (file) => simulated.files.delete(file) }`,
  "app/cluster/adoption/recoveryFolder.ts": () => `${imports} export const recoveryFolder = () => Effect.void`,
  "store/sqlite/adoptedStores.ts": () =>
    `${imports} export const readAdoptedMark = (folder) => Effect.sync(() => simulated.disks.get(folder).mark),
      markAdopted = (folder, mark) => Effect.sync(() => simulated.disks.get(folder).mark = mark),
      setAsideIfAdopted = () => Effect.undefined,
      foldersSetAside = () => Effect.succeed([])`,
  "app/cluster/adoption/directoryCopies.ts": () =>
    `${imports} export const directoryCopy = (folder) => Effect.sync(() => simulated.disks.get(folder).copyAt(folder)),
      workerDirectories = (folder) =>
        Effect.sync(() => [...simulated.disks.keys()].filter((one) => (one + "/").startsWith(folder + "/")))`,
  "app/cluster/nextEpoch.ts": () =>
    `${imports} export const nextEpoch = (folder, now) =>
      Effect.sync(() => simulated.epochs.set(folder, Math.max(now, (simulated.epochs.get(folder) ?? 0) + 1)).get(folder))`
}

/** A module is loaded in no time, and in a world of its own, because it may draw random numbers. */
const importAtOnce = (load: (file: string) => unknown, file: string): Promise<unknown> => {
  const { network } = simulated
  simulated.network = new Network(new World(0))
  try {
    return Promise.resolve(load(file))
  } finally {
    simulated.network = network
  }
}

/** Call this before the broker is imported. */
export const replacePlatform = (sabotage: Sabotage | undefined): void => {
  const changes = Object.fromEntries(Object.entries(replacements).map(([file, change]) => [`src/${file}`, change]))
  // Effect keeps the random hash of an object, so only the first run would draw it.
  changes["node_modules/effect/dist/Hash.js"] = (source) => source.replaceAll("Math.random()", "realRandom()")
  // No code reads the asynchronous context of a fiber.
  changes["node_modules/effect/dist/internal/effect.js"] = (source) => source.replace(/globalThis.*\.AsyncResource/, "")
  const add = (file: string, change: (source: string) => string) => {
    const former = changes[file] ?? String
    changes[file] = (source) => change(former(source))
  }
  for (const [scale, files] of Object.entries(scales)) {
    for (const [file, constants] of Object.entries(files)) {
      add(`src/${file}`, (source) => withVariables(source, scale, constants))
    }
  }
  if (sabotage !== undefined) {
    add(sabotage.file, (source) => {
      if (!source.includes(sabotage.text)) throw new Error(`${sabotage.file} does not have: ${sabotage.text}`)
      return source.replace(sabotage.text, sabotage.replacement)
    })
  }
  const files = Object.keys(changes)
  plugin({
    name: "simulated platform",
    setup: (loader) =>
      loader.onLoad(
        { filter: new RegExp(`/(${files.join("|")}|src/(app|access)/.*|src/features/.*/feature.ts)$`) },
        ({ path }) => {
          const change = changes[files.find((file) => path.endsWith(file))] ?? String
          const source = change(readFileSync(path, "utf8"))
          return { loader: "ts", contents: source.replace(/(?<=(=>|await)\s+)import\(/g, "importAtOnce(require, ") }
        }
      )
  })
  Object.assign(globalThis, { followScale, importAtOnce, realRandom: Math.random })
  const world = () => simulated.network.world
  const cancel = (event: WorldEvent | undefined) => {
    if (event !== undefined) event.run = null
  }
  Date.now = () => Math.floor(firstDate + world().now + world().current.clockError)
  performance.now = () => world().now
  Math.random = () => world().random()
  const timers = {
    setTimeout: (run: () => void, millis = 0) => world().after(Math.max(1, millis), run, world().current),
    setImmediate: (run: () => void) => world().after(0, run, world().current),
    clearTimeout: cancel,
    clearImmediate: cancel
  }
  Object.assign(require("node:timers"), timers)
  Object.assign(globalThis, timers)
  const randomBytes = (length: number) => Buffer.from(Array.from({ length }, () => world().between(0, 256)))
  Object.assign(require("node:crypto"), {
    randomBytes,
    randomInt: (one: number, other = 0) => Math.floor(world().between(Math.min(one, other), Math.max(one, other))),
    randomUUID: () => randomBytes(16).toString("hex").replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")
  })
}
