// SCRAM as the node offers it: its mechanisms, the keys of users, and keys for unknown users. All connections share
// one, and a reload changes its settings. A user who is changed or removed during an exchange cannot complete that
// exchange.
import type { Settings } from "../../config/Settings.ts"
import { mergeByKey, type RecordKind } from "../../store/RecordKind.ts"
import { type RecordJournal, ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { loginOf, type User } from "../users/User.ts"
import { ScramExchange } from "./ScramExchange.ts"
import { keysOfNobody, newNonce, type ScramMechanism } from "./ScramKeys.ts"

export interface ScramSettings {
  /** The offered mechanisms. Setting a password makes keys for each of them. */
  readonly mechanisms: ReadonlyArray<ScramMechanism>
  readonly iterations: number
}

/** The only record has the secret from which the salts of unknown users are made. */
export const scramKind = {
  name: "scram",
  title: "SCRAM secrets",
  codec: { decode: (_key, value) => value, encode: (value) => value },
  limit: () => 1,
  share: { by: "operator" },
  // Each node makes its secret at the start, and it gives nobody a right.
  join: { ...mergeByKey, needsConsent: () => false },
  deletion: "never",
  damage: "lock",
  backup: "whole"
} satisfies RecordKind<Uint8Array>

/** SCRAM authenticates the users of [auth_users]. So if a listener lists its authenticators, it needs "users". */
export const offersScram = ({ listeners }: Pick<Settings, "listeners">, listener: string): boolean => {
  const own = listeners.find(({ name }) => name === listener)?.authentication ?? []
  return own.length === 0 || own.includes("users")
}

export class Scram extends ReplicatedRecords<Uint8Array> {
  private readonly find: (name: string) => User | undefined
  settings: ScramSettings
  /**
   * Used by keysOfNobody. The store keeps it, so the salts of unknown users stay the same, on all nodes of a cluster.
   */
  private secret: Uint8Array

  constructor(
    journal: RecordJournal,
    settings: ScramSettings,
    find: (name: string) => User | undefined,
    secret: Uint8Array
  ) {
    super(journal, scramKind, scramKind.limit)
    this.settings = settings
    this.find = find
    this.secret = secret
  }

  /** `method` is the name in the CONNECT. Returns undefined if it is not offered. */
  begin(method: string): ScramExchange | undefined {
    const { iterations, mechanisms } = this.settings
    const mechanism = mechanisms.find((one) => one === method)
    if (mechanism === undefined) return undefined
    return new ScramExchange(mechanism, (name) => {
      const keys = this.find(name)?.scram.get(mechanism)
      return keys === undefined
        ? { keys: keysOfNobody(mechanism, name, iterations, this.secret), known: false }
        : { keys, known: true }
    }, newNonce())
  }

  /** The secret is stored when the first mechanism is offered. */
  change(settings: ScramSettings): void {
    this.settings = settings
    if (this.size === 0 && settings.mechanisms.length > 0) this.write("salts", this.secret)
  }

  /** `key` is `auth_users.key`. Returns undefined if there is no such user. */
  loginOf(name: string, key: string): ReturnType<typeof loginOf> | undefined {
    const user = this.find(name)
    return user && loginOf(user, key)
  }

  isSuperuser(name: string): boolean {
    return this.find(name)?.superuser === true
  }

  protected override restore(key: string, secret: Uint8Array): void {
    super.restore(key, secret)
    this.secret = secret
  }

  protected override accept(key: string, secret: Uint8Array): boolean {
    this.write(key, secret)
    this.secret = secret
    return true
  }
}
