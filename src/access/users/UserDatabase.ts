// The users that the node keeps itself. All are in memory, and each is a record in the store. They are read at the
// start, and the management API changes them.
// Invariant: a change counts at once, before it is on disk. Each change returns its journal batch, so the caller can
// wait until it is on disk.
import type { Journal } from "../../store/Journal.ts"
import { storedUser, type User, userKind, userOf } from "./User.ts"

/** The batch of the journal that contains the change. */
export interface Changed {
  readonly batch: number
}

export class UserDatabase {
  /** Called after each change, wherever it came from. Cached results may be wrong after a change. */
  onChange: () => void = () => {}
  private readonly journal: Journal
  private readonly maximum: () => number
  private readonly users = new Map<string, User>()
  /** The names in order. Made when they are needed, and again after a change. */
  private names: ReadonlyArray<string> | undefined

  /** `maximum` returns the limit of the settings in force. */
  constructor(journal: Journal, maximum: () => number) {
    this.journal = journal
    this.maximum = maximum
  }

  /** Takes a user from the store, so nothing is written. */
  load(user: User): void {
    this.users.set(user.name, user)
    this.names = undefined
  }

  get size(): number {
    return this.users.size
  }

  /** True if there is no room for another user. */
  get isFull(): boolean {
    return this.users.size >= this.maximum()
  }

  find(name: string): User | undefined {
    return this.users.get(name)
  }

  /**
   * Returns users sorted by name. It starts after the name `after` and then skips `skip` users. "" starts at the
   * beginning.
   */
  page(after: string, limit: number, skip = 0): ReadonlyArray<User> {
    const names = this.names ??= [...this.users.keys()].sort()
    const first = names.findIndex((name) => name > after)
    return first < 0
      ? []
      : names.slice(first + skip, first + skip + limit).flatMap((name) => this.users.get(name) ?? [])
  }

  put(user: User): Changed {
    if (!this.users.has(user.name)) this.names = undefined
    this.users.set(user.name, user)
    this.onChange()
    return { batch: this.journal.putRecord(userKind, user.name, storedUser(user)) }
  }

  /** Returns undefined if there is no such user. */
  remove(name: string): Changed | undefined {
    if (!this.users.delete(name)) return undefined
    this.names = undefined
    this.onChange()
    return { batch: this.journal.deleteRecord(userKind, name) }
  }

  /**
   * Takes a user from another node. Null means that it was removed there. Returns false if the value is not a user or
   * the limit is reached.
   */
  take(name: string, value: Uint8Array | null): boolean {
    if (value === null) {
      this.remove(name)
      return true
    }
    const user = userOf(name, value)
    if (user === undefined || (this.isFull && !this.users.has(name))) return false
    this.put(user)
    return true
  }
}
