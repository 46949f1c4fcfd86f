// SCRAM as the node offers it: its mechanisms, the keys of users, and keys for unknown users. All connections share
// one, and a reload changes its settings.
// Invariant: a user who is changed or removed during an exchange cannot complete that exchange.
import type { Settings } from "../../config/Settings.ts"
import type { User } from "../users/User.ts"
import { ScramExchange } from "./ScramExchange.ts"
import { keysOfNobody, newNonce, type ScramMechanism } from "./ScramKeys.ts"

export interface ScramSettings {
  /** The offered mechanisms. Setting a password makes keys for each of them. */
  readonly mechanisms: ReadonlyArray<ScramMechanism>
  readonly iterations: number
}

/** The kind of the store record that holds the secret. */
export const scramKind = "scram"

/** SCRAM authenticates the users of [auth_users]. So if a listener lists its authenticators, it needs "users". */
export const offersScram = ({ listeners }: Pick<Settings, "listeners">, listener: string): boolean => {
  const own = listeners.find(({ name }) => name === listener)?.authentication ?? []
  return own.length === 0 || own.includes("users")
}

export class Scram {
  private readonly find: (name: string) => User | undefined
  /** The settings in force. */
  settings: ScramSettings
  /**
   * Used by keysOfNobody. The store keeps it, so the salts of unknown users stay the same, on all nodes of a cluster.
   */
  secret: Uint8Array

  constructor(settings: ScramSettings, find: (name: string) => User | undefined, secret: Uint8Array) {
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

  /** Takes the secret of another node. */
  take(secret: Uint8Array | null): boolean {
    if (secret !== null) this.secret = secret
    return secret !== null
  }

  isSuperuser(name: string): boolean {
    return this.find(name)?.superuser === true
  }
}
