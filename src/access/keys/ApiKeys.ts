// The keys for the HTTP API: those in the store, which `emqttd ctl keys` changes, and those of `http.keys_file`.
// Invariant: a change counts at once, before it is on disk. Each change returns its journal batch, so the caller can
// wait until it is on disk.
import type { Journal } from "../../store/Journal.ts"
import { type ApiKey, hashSecret, hasSecret, keyKind, keyOf, storedKey } from "./ApiKey.ts"

/** Limit of keys in the store. Keys are for programs and not for devices, so few are needed. */
const maximumKeys = 10_000

/** Checking an unknown name takes as long as checking a wrong secret. */
const nobody: ApiKey = {
  name: "",
  secretHash: hashSecret("?"),
  role: "publisher",
  topics: [],
  since: 0,
  expiresAt: 0
}

export class ApiKeys {
  private readonly journal: Journal
  private readonly stored = new Map<string, ApiKey>()
  private fromFile: ReadonlyMap<string, ApiKey> = new Map()

  constructor(journal: Journal) {
    this.journal = journal
  }

  /** Takes a key from the store, so nothing is written. */
  load(key: ApiKey): void {
    this.stored.set(key.name, key)
  }

  /** Takes the keys of `http.keys_file`. A key of the store with the same name takes precedence. */
  useFile(keys: ReadonlyArray<ApiKey>): void {
    this.fromFile = new Map(keys.map((key) => [key.name, key]))
  }

  get storedCount(): number {
    return this.stored.size
  }

  get isFull(): boolean {
    return this.stored.size >= maximumKeys
  }

  /** Returns the keys in force, in no particular order. */
  *all(): Iterable<ApiKey> {
    yield* this.stored.values()
    for (const key of this.fromFile.values()) if (!this.stored.has(key.name)) yield key
  }

  find(name: string): ApiKey | undefined {
    return this.stored.get(name) ?? this.fromFile.get(name)
  }

  /** True for a key of the store. The broker has made its secret. */
  isStored(name: string): boolean {
    return this.stored.has(name)
  }

  /** Returns the key if name and secret are right and the key has not expired. `now` is in ms since 1970. */
  check(name: string, secret: string, now: number): ApiKey | undefined {
    const key = this.find(name)
    const isRight = hasSecret(key ?? nobody, secret)
    return key !== undefined && isRight && (key.expiresAt === null || now < key.expiresAt) ? key : undefined
  }

  put(key: ApiKey): { readonly batch: number } {
    this.stored.set(key.name, key)
    return { batch: this.journal.putRecord(keyKind, key.name, storedKey(key)) }
  }

  /** Returns undefined if the store has no such key. */
  remove(name: string): { readonly batch: number } | undefined {
    return this.stored.delete(name) ? { batch: this.journal.deleteRecord(keyKind, name) } : undefined
  }

  /** Takes a key from another node. Null means that it was removed there. Returns false if the value is not a key. */
  take(name: string, value: Uint8Array | null): boolean {
    if (value === null) {
      this.remove(name)
      return true
    }
    const key = keyOf(name, value)
    if (key === undefined || (this.isFull && !this.stored.has(name))) return false
    this.put(key)
    return true
  }
}
