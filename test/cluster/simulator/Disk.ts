// The store of one simulated machine. A commit takes time, and a crash loses or keeps the batch that is being written.
// All changes that still wait in the journal are lost with the process.
import { Effect } from "effect"
import type { Changes, Engine } from "../../../src/store/Engine.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import type { World } from "./World.ts"

/** The committed rows of a store, on a disk or in the shared database. */
export class StoreContent {
  readonly engine = Effect.runSync(Effect.scoped(openMemory))
  readonly highest = { session: 0, message: 0, committedAt: 0 }

  write(changes: Changes, now: number) {
    const { highest } = this
    highest.committedAt = now
    for (const { session } of changes.sessions) highest.session = Math.max(highest.session, session)
    for (const { message } of changes.messages) highest.message = Math.max(highest.message, message)
    return this.engine.commit(changes, now)
  }
}

export class Disk {
  /** Added to each access, in ms. */
  slowness = 0
  private readonly world: World
  readonly content = new StoreContent()
  private readonly usualMillis: number

  constructor(world: World) {
    this.world = world
    this.usualMillis = world.spread(0.1, 3)
  }

  open(): Engine {
    const { content, wait } = this
    return Object.assign(Object.create(content.engine), {
      highest: { ...content.highest },
      commit: (changes: Changes, now: number) =>
        Effect.flatMap(wait, () => Effect.flatMap(content.write(changes, now), () => wait)),
      readDeliveries: (session: number, after: number, limit: number) =>
        Effect.tap(content.engine.readDeliveries(session, after, limit), wait),
      readRecords: (kind: string, after: string, limit: number) =>
        Effect.tap(content.engine.readRecords(kind, after, limit), /^(stream|delayed)/.test(kind) ? wait : Effect.void)
    })
  }

  private readonly wait = Effect.callback<void>((resume) => {
    const { world } = this
    const millis = (this.usualMillis + this.slowness) * world.between(0.2, 0.8)
    world.after(millis, () => resume(Effect.void), world.current)
  })
}
