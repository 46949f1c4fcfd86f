// An asynchronous standby of the shared database, and what a broker can know of the commits that its promotion loses.
// It models store/postgres/Progress.ts and rewinds.ts: a holder knows only its own confirmed commits and renewals.
import { Effect } from "effect"
import { noChanges } from "../../../src/store/Engine.ts"
import { writeRewind } from "../../../src/store/Rewind.ts"
import type { StoreContent } from "./Disk.ts"
import type { World } from "./World.ts"

/** The times are those of the world, in ms. */
export interface Rewound {
  /** The numbers of the first and the last lost transaction. */
  readonly first: number
  readonly last: number
  /** The standby has all commits up to this time. */
  readonly from: number
  readonly promotedAt: number
  /** The end of the time span in the marks. Undefined while no broker has noticed the loss. */
  noticedAt?: number
}

export class Standby {
  readonly rewinds: Array<Rewound> = []
  /** The number of the last transaction. No number is used twice. */
  transactions = 0
  /** The last confirmed commit in the store of each node, as its data directory has it. */
  readonly files = new Map<string, number>()
  /** False: the brokers see no standby. */
  exists = false
  isLagging = false
  private readonly world: World

  constructor(world: World) {
    this.world = world
  }

  /** Returns the function that promotes the standby. `restore` puts the tables back. */
  lag(restore: () => void): () => void {
    const [first, from] = [this.transactions + 1, this.world.now]
    this.isLagging = true
    return () => {
      restore()
      this.isLagging = false
      this.rewinds.push({ first, last: this.transactions, from, promotedAt: this.world.now })
    }
  }

  lossOf(transaction: number | undefined): Rewound | undefined {
    return this.rewinds.find(({ first, last }) => first <= transaction && transaction <= last)
  }

  /** The time span of an unchecked mark excuses nothing after the promotion. */
  mark(content: StoreContent, rewound: Rewound, isUnchecked = false): void {
    if (!isUnchecked) rewound.noticedAt = this.world.now
    const records = [
      writeRewind({ from: Date.now() - (this.world.now - rewound.from), until: Date.now(), isUnchecked })
    ]
    Effect.runSync(content.engine.commit({ ...noChanges, records }, content.highest.committedAt))
  }
}
