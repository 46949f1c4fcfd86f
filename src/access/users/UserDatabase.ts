// The users that the node keeps itself. All are in memory, and each is a record in the store. They are read at the
// start, and the management API changes them.
import { naturally } from "../../base/std/collections.ts"
import { searchFor } from "../../base/std/text.ts"
import { Signal } from "../../base/std/hooks.ts"
import { qualifiedUserName, tenantNameOf } from "../../config/tenantNames.ts"
import { type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"
import { NamedRecords, type RecordJournal } from "../../store/ReplicatedRecords.ts"
import { isGenerated } from "../authentication/passwords/PasswordHash.ts"
import type { Subject } from "../rules/Rule.ts"
import { isRestricted, isStoredLogin, type User, userKind } from "./User.ts"

type Client = Pick<Subject, "certificateName" | "clientId" | "tenant" | "userName">

const hasChosenPassword = (user: User | undefined): boolean => user !== undefined && !isGenerated(user.passwordHash)

export const restrictionOf = (
  user: Pick<User, "clientId" | "isDisabled"> | undefined,
  { clientId }: Client
): MqttRefusal | undefined => {
  if (user?.isDisabled === true) {
    return { reasonCode: ReasonCode.NotAuthorized, reason: "the user is disabled", blame: "nobody" }
  }
  return user?.clientId === undefined || user.clientId === clientId
    ? undefined
    : { reasonCode: ReasonCode.ClientIdentifierNotValid, reason: "the user is bound to another client id" }
}

export class UserDatabase extends NamedRecords<User> {
  /** Called after each change, wherever it came from. Cached results may be wrong after a change. */
  readonly onChange = new Signal()
  /** Called when a user is disabled or bound to a client id, wherever the change came from. */
  readonly onRestricted = new Signal()
  /** Called when a user is deleted, wherever the change came from. */
  readonly onDeleted = new Signal<[name: string]>()
  /** The names in order. Made when they are needed, and again after a change. */
  private names: ReadonlyArray<string> | undefined
  private chosenPasswords = 0
  private restricted = 0

  /** `maximum` returns the limit of the settings in force. */
  constructor(journal: RecordJournal, maximum: () => number) {
    super(journal, userKind, maximum)
  }

  /** False if the passwords of all users are generated, so that no check needs a slow hash. */
  get hasChosenPasswords(): boolean {
    return this.chosenPasswords > 0
  }

  /**
   * Refuses the client of a disabled user, and one with another client id than its user is bound to. The caller has
   * checked the names, by any authenticator. `key` is `auth_users.key`.
   */
  refusalOf(client: Client, key: string): MqttRefusal | undefined {
    return this.restricted === 0 ? undefined : restrictionOf(this.userOf(client, key), client)
  }

  /** True if the login of this client is only valid with its client id. */
  isBound(client: Client & Pick<Subject, "by">, key: string): boolean {
    const { by = "anonymous", certificateName, clientId, userName } = client
    if (key === "client_id") return isStoredLogin(by)
    // An anonymous client may only claim its name.
    if (this.restricted === 0 || (by === "anonymous" && certificateName !== (userName ?? certificateName))) return false
    return this.userOf(client, key)?.clientId === clientId
  }

  userOf({ certificateName, clientId, tenant, userName }: Client, key: string): User | undefined {
    const certified = tenant && certificateName
      ? qualifiedUserName(tenantNameOf(tenant), certificateName)
      : certificateName
    const name = key === "client_id" ? clientId : userName ?? certified
    const user = name === undefined ? undefined : this.entries.get(name)
    return user?.tenant === tenant ? user : undefined
  }

  hasRoomForMore(count: number): boolean {
    return this.size + count <= this.limit
  }

  /**
   * Returns users sorted by name. It starts after the name `after` and then skips `skip` users. "" starts at the
   * beginning.
   */
  page(after: string, limit: number, skip = 0, names = this.namesWith("")): ReadonlyArray<User> {
    const first = names.findIndex((name) => naturally(name, after) > 0)
    return first < 0
      ? []
      : names.slice(first + skip, first + skip + limit).flatMap((name) => this.entries.get(name) ?? [])
  }

  /** Returns the names that contain the text, in any letter case, in order. */
  namesWith(text: string): ReadonlyArray<string> {
    const names = this.names ??= [...this.entries.keys()].sort(naturally)
    const fits = searchFor(text.toLowerCase())
    return text === "" ? names : names.filter((name) => fits(name.toLowerCase()))
  }

  private countChange(name: string, user: User | undefined): void {
    const before = this.entries.get(name)
    this.chosenPasswords += Number(hasChosenPassword(user)) - Number(hasChosenPassword(before))
    this.restricted += Number(isRestricted(user)) - Number(isRestricted(before))
  }

  protected override restore(name: string, user: User): void {
    this.countChange(name, user)
    super.restore(name, user)
  }

  protected override write(name: string, user: User): number {
    this.countChange(name, user)
    const before = this.entries.get(name)
    if (before === undefined) this.names = undefined
    const batch = super.write(name, user)
    this.onChange.emit()
    const isNew = user.isDisabled !== before?.isDisabled || user.clientId !== before?.clientId
    if (isNew && isRestricted(user)) this.onRestricted.emit()
    return batch
  }

  protected override erase(name: string): number {
    this.countChange(name, undefined)
    this.names = undefined
    const batch = super.erase(name)
    this.onChange.emit()
    this.onDeleted.emit(name)
    return batch
  }
}
