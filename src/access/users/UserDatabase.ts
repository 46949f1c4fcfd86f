// The users that the node keeps itself. All are in memory, and each is a record in the store. They are read at the
// start, and the management API changes them.
import { Signal } from "../../std/hooks.ts"
import type { Journal } from "../../store/Journal.ts"
import { NamedRecords } from "../../store/ReplicatedRecords.ts"
import { isGenerated } from "../authentication/passwords/PasswordHash.ts"
import { type User, userKind } from "./User.ts"

const hasChosenPassword = (user: User | undefined): boolean => user !== undefined && !isGenerated(user.passwordHash)

export class UserDatabase extends NamedRecords<User> {
  /** Called after each change, wherever it came from. Cached results may be wrong after a change. */
  readonly onChange = new Signal()
  /** The names in order. Made when they are needed, and again after a change. */
  private names: ReadonlyArray<string> | undefined
  private chosenPasswords = 0

  /** `maximum` returns the limit of the settings in force. */
  constructor(journal: Journal, maximum: () => number) {
    super(journal, userKind, maximum)
  }

  /** False if the passwords of all users are generated, so that no check needs a slow hash. */
  get hasChosenPasswords(): boolean {
    return this.chosenPasswords > 0
  }

  hasRoomForMore(count: number): boolean {
    return this.size + count <= this.limit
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

  private countChange(name: string, user: User | undefined): void {
    this.chosenPasswords += Number(hasChosenPassword(user)) - Number(hasChosenPassword(this.entries.get(name)))
  }

  protected override restore(name: string, user: User): void {
    this.countChange(name, user)
    super.restore(name, user)
  }

  protected override write(name: string, user: User): number {
    this.countChange(name, user)
    if (!this.entries.has(name)) this.names = undefined
    const batch = super.write(name, user)
    this.onChange.emit()
    return batch
  }

  protected override erase(name: string): number {
    this.countChange(name, undefined)
    this.names = undefined
    const batch = super.erase(name)
    this.onChange.emit()
    return batch
  }
}
