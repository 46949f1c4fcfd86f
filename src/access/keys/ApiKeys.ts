// The keys for the HTTP API: those in the store, which `emqttd ctl keys` changes, and those of `http.keys_file`.
import { tenantNameIn } from "../../config/tenantNames.ts"
import type { Journal } from "../../store/Journal.ts"
import { mergeByKey, type RecordKind } from "../../store/RecordKind.ts"
import { fixedCounts } from "../../store/RecordShare.ts"
import { NamedRecords } from "../../store/ReplicatedRecords.ts"
import { type ApiKey, hashSecret, hasSecret, keyOf, storedKey } from "./ApiKey.ts"

/** Keys are for programs and not for devices, so few are needed. */
const keyLimits = { operator: 10_000, tenant: 20, tenants: 200_000 }

export const keyKind = {
  name: "api_key",
  title: "API keys",
  codec: { decode: keyOf, encode: storedKey },
  limit: () => keyLimits.operator + keyLimits.tenants,
  share: {
    by: "tenant",
    tenantOf: ({ tenant }) => tenant,
    tenantNameIn,
    countError: fixedCounts("keys", keyLimits)
  },
  join: mergeByKey,
  deletion: "permanent",
  damage: "lock",
  backup: "whole"
} satisfies RecordKind<ApiKey>

/** Checking an unknown name takes as long as checking a wrong secret. */
const nobody: ApiKey = {
  name: "",
  secretHash: hashSecret("?"),
  role: "publisher",
  topics: [],
  since: 0,
  expiresAt: 0
}

export class ApiKeys extends NamedRecords<ApiKey> {
  private fromFile: ReadonlyMap<string, ApiKey> = new Map()

  constructor(journal: Journal) {
    super(journal, keyKind, keyKind.limit)
  }

  /** Takes the keys of `http.keys_file`. A key of the store with the same name takes precedence. */
  useFile(keys: ReadonlyArray<ApiKey>): void {
    this.fromFile = new Map(keys.map((key) => [key.name, key]))
  }

  /** Returns the keys in force, in no particular order. */
  override *all(): Iterable<ApiKey> {
    yield* this.entries.values()
    for (const key of this.fromFile.values()) if (!this.entries.has(key.name)) yield key
  }

  override find(name: string): ApiKey | undefined {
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
}
