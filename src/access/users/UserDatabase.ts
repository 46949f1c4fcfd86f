// The users that the node keeps itself. All are in memory, and each is a record in the store. They are read at the
// start, and the management API changes them.
import type { Journal } from "../../store/Journal.ts"
import { ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { storedUser, type User, userKind, userOf } from "./User.ts"

export class UserDatabase extends ReplicatedRecords<User> {
  /** Called after each change, wherever it came from. Cached results may be wrong after a change. */
  onChange: () => void = () => {}
  /** The names in order. Made when they are needed, and again after a change. */
  private names: ReadonlyArray<string> | undefined

  /** `maximum` returns the limit of the settings in force. */
  constructor(journal: Journal, maximum: () => number) {
    super(journal, { kind: userKind, decode: userOf, encode: storedUser, limit: maximum })
  }

  find(name: string): User | undefined {
    return this.entries.get(name)
  }

  /**
   * Returns users sorted by name. It starts after the name `after` and then skips `skip` users. "" starts at the
   * beginning.
   */
  page(after: string, limit: number, skip = 0): ReadonlyArray<User> {
    const names = this.names ??= [...this.entries.keys()].sort()
    const first = names.findIndex((name) => name > after)
    return first < 0
      ? []
      : names.slice(first + skip, first + skip + limit).flatMap((name) => this.entries.get(name) ?? [])
  }

  put(user: User): { readonly batch: number } {
    return { batch: this.write(user.name, user) }
  }

  /** Returns undefined if there is no such user. */
  remove(name: string): { readonly batch: number } | undefined {
    return this.entries.has(name) ? { batch: this.erase(name) } : undefined
  }

  protected override write(name: string, user: User): number {
    if (!this.entries.has(name)) this.names = undefined
    const batch = super.write(name, user)
    this.onChange()
    return batch
  }

  protected override erase(name: string): number {
    this.names = undefined
    const batch = super.erase(name)
    this.onChange()
    return batch
  }
}
