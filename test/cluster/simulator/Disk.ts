// The store of one simulated machine. A commit takes time, and a crash loses or keeps the batch that is being written.
// All changes that still wait in the journal are lost with the process.
import { Effect } from "effect"
import { deserialize, serialize } from "node:v8"
import type { StoreCopy } from "../../../src/app/cluster/adoption/StoreCopy.ts"
import type { Changes, Engine } from "../../../src/store/Engine.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import type { Mark, ReplicaFiles } from "../../../src/store/replication/ReplicaFiles.ts"
import { rule } from "../../support/invariants/rule.ts"
import type { World } from "./World.ts"

/** The committed rows of a store, on a disk or in the shared database. */
export class StoreContent {
  /** Gets each commit of any store, before its rows change. */
  static onWrite: (content: StoreContent, changes: Changes) => void = () => {}
  readonly engine = Effect.runSync(Effect.scoped(openMemory))
  readonly highest = { session: 0, message: 0, committedAt: 0 }
  /** The arguments of the last commit. */
  last: [Changes, number] | undefined

  write(changes: Changes, now: number) {
    const { highest } = this
    StoreContent.onWrite(this, changes)
    this.last = [changes, now]
    highest.committedAt = now
    for (const { session } of changes.sessions) highest.session = Math.max(highest.session, session)
    for (const { message } of changes.messages) highest.message = Math.max(highest.message, message)
    return this.engine.commit(changes, now)
  }

  /** Copies all rows into an empty store. */
  clone(copy = new StoreContent()): StoreContent {
    Object.assign(copy.highest, this.highest)
    for (const [name, rows] of Object.entries(this.engine)) if (rows instanceof Map) copy.engine[name] = deepCopy(rows)
    return copy
  }
}

const mapNumbers = (value: unknown, change: (number: number) => unknown): unknown =>
  value?.constructor === Number
    ? change(value)
    : Array.isArray(value)
    ? value.map((one) => mapNumbers(one, change))
    : value?.constructor === Object
    ? Object.fromEntries(Object.entries(value).map(([key, one]) => [key, mapNumbers(one, change)]))
    : value

/** Boxed numbers have one size. A plain one has 4 or 8 bytes, as the compiler has left it, so runs would differ. */
const pack = (changes: Changes, now: number, from?) => serialize(mapNumbers([changes, now, from?.highest], Object))
const unpack = (batch: Uint8Array) => mapNumbers(deserialize(batch), Number)

const deepCopy = (value: unknown): unknown =>
  value instanceof Map
    ? new Map(Array.from(value, ([key, one]) => [key, deepCopy(one)]))
    : value?.constructor === Object
    ? Object.fromEntries(Object.entries(value).map(([key, one]) => [key, deepCopy(one)]))
    : value

const isPageOfOutbox = (kind: string, after: string): boolean => kind === "cluster_outbox" && after !== ""

export class Disk {
  /** Added to each access, in ms. */
  slowness = 0
  /** As in store/sqlite/adoptedStores.ts. */
  mark: { readonly store: string; readonly copy: string } | undefined
  /** Called before a complete replica is deleted. */
  onRemove: (replica: StoreContent, owner: string) => void = () => {}
  private readonly world: World
  readonly content = new StoreContent()
  /** The replicas of other stores, by their folders. An unfinished snapshot has no mark. */
  readonly replicas = new Map<string, { readonly content: StoreContent; mark?: Mark }>()
  readonly setAside = new Map<string, { readonly content: StoreContent; mark?: Mark }>()
  private readonly usualMillis: number
  private folders = 0

  constructor(world: World) {
    this.world = world
    this.usualMillis = world.spread(0.1, 3)
  }

  open(content = this.content): Engine {
    const { wait } = this
    const slowly = (write: () => void) => Effect.flatMap(wait, () => Effect.andThen(Effect.sync(write), wait))
    const markOf = () => [...this.replicas.values()].find((one) => one.content === content)?.mark
    const writePacked = (batch: Uint8Array) => {
      rule(markOf()?.isSealed !== true, "a sealed replica takes no batch")
      const [changes, now, { message = 0, session = 0 } = {}] = unpack(batch)
      Effect.runSync(content.write(changes, now))
      const { highest } = content
      Object.assign(highest, {
        session: Math.max(highest.session, session),
        message: Math.max(highest.message, message)
      })
    }
    return Object.assign(Object.create(content.engine), {
      highest: { ...content.highest },
      commit: (changes: Changes, now: number) =>
        Effect.flatMap(wait, () => {
          rule(markOf()?.isSealed !== false, "a replica is sealed before its adoption")
          return Effect.flatMap(content.write(changes, now), () => wait)
        }),
      packed: {
        last: content.last && pack(...content.last),
        pack,
        commit: (batches: ReadonlyArray<Uint8Array>) => slowly(() => batches.forEach(writePacked))
      },
      readDeliveries: (session: number, after: number, limit: number) =>
        Effect.tap(content.engine.readDeliveries(session, after, limit), wait),
      readRecords: (kind: string, after: string, limit: number) =>
        Effect.tap(
          content.engine.readRecords(kind, after, limit),
          /^(stream|delayed)/.test(kind) || isPageOfOutbox(kind, after) ? wait : Effect.void
        )
    })
  }

  readonly replicaFiles: ReplicaFiles = {
    list: Effect.sync(() => {
      for (const [folder, { mark }] of this.replicas) if (mark === undefined) this.replicas.delete(folder)
      return Array.from(this.replicas, ([folder, { mark }]) => ({ ...mark, folder }))
    }),
    create: (owner) =>
      Effect.sync(() => {
        const folder = `${owner}-${++this.folders}`
        this.replicas.set(folder, { content: new StoreContent() })
        return folder
      }),
    open: (folder) => Effect.sync(() => this.open(this.replicas.get(folder).content)),
    mark: (folder, mark) => Effect.map(this.wait, () => void (this.replicas.get(folder).mark = mark)),
    remove: (folder) =>
      Effect.suspend(() => {
        const { content, mark } = this.replicas.get(folder)
        if (mark !== undefined) this.onRemove(content, mark.owner)
        return Effect.map(this.wait, () => void this.replicas.delete(folder))
      }),
    setAside: (folder) =>
      Effect.sync(() => {
        this.setAside.set(folder, this.replicas.get(folder))
        this.replicas.delete(folder)
      }),
    listAside: Effect.sync(() => [...this.setAside.keys()]),
    freeBytes: () => Infinity
  }

  /** Another disk with the rows of this one. */
  clone(): Disk {
    const disk = new Disk(this.world)
    this.content.clone(disk.content)
    return disk
  }

  copyAt(directory: string): StoreCopy {
    const copy = this.mark?.copy || directory
    const open = Effect.sync(() => this.open())
    const claim = (store: string) => Effect.sync(() => void (this.mark = { store, copy }))
    return { copy, directory, claim, open, read: (use) => Effect.flatMap(open, use) }
  }

  private readonly wait = Effect.callback<void>((resume) => {
    const { world } = this
    const millis = (this.usualMillis + this.slowness) * world.between(0.2, 0.8)
    world.after(millis, () => resume(Effect.void), world.current)
  })
}
