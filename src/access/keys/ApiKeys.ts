// The keys for the HTTP API: those in the store, which `emqttd ctl keys` changes, and those of `http.keys_file`.
import type { Journal } from "../../store/Journal.ts"
import { ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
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

export class ApiKeys extends ReplicatedRecords<ApiKey> {
  private fromFile: ReadonlyMap<string, ApiKey> = new Map()

  constructor(journal: Journal) {
    super(journal, { kind: keyKind, decode: keyOf, encode: storedKey, limit: () => maximumKeys })
  }

  /** Takes the keys of `http.keys_file`. A key of the store with the same name takes precedence. */
  useFile(keys: ReadonlyArray<ApiKey>): void {
    this.fromFile = new Map(keys.map((key) => [key.name, key]))
  }

  /** Returns the keys in force, in no particular order. */
  *all(): Iterable<ApiKey> {
    yield* this.entries.values()
    for (const key of this.fromFile.values()) if (!this.entries.has(key.name)) yield key
  }

  find(name: string): ApiKey | undefined {
    return this.entries.get(name) ?? this.fromFile.get(name)
  }

  /** True for a key of the store. The broker has made its secret. */
  isStored(name: string): boolean {
    return this.entries.has(name)
  }

  /** Returns the key if name and secret are right and the key has not expired. `now` is in ms since 1970. */
  check(name: string, secret: string, now: number): ApiKey | undefined {
    const key = this.find(name)
    const isRight = hasSecret(key ?? nobody, secret)
    return key !== undefined && isRight && (key.expiresAt === null || now < key.expiresAt) ? key : undefined
  }

  put(key: ApiKey): { readonly batch: number } {
    return { batch: this.write(key.name, key) }
  }

  /** Returns undefined if the store has no such key. */
  remove(name: string): { readonly batch: number } | undefined {
    return this.entries.has(name) ? { batch: this.erase(name) } : undefined
  }
}
