// Keeps the last good keys of each identity provider over a reload and a restart, so tokens work while it is down.
// Each node has its own file, because the keys are public and each node downloads them itself.
// The file is written when keys change. Their age alone is written seldom, so an idle broker leaves the disk alone.
import { Option, Schema } from "effect"
import * as path from "node:path"
import { readDataFile, replaceDataFile } from "../../base/platform/dataFiles.ts"
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { errorMessage, tryOr } from "../../base/std/errors.ts"
import { Signal } from "../../base/std/hooks.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { tokenKeysStale } from "../alerts.ts"

export interface Kept {
  /** A JWKS. */
  readonly text: string
  readonly ageMillis: number
}

export interface Clocks {
  /** In ms since 1970. */
  readonly system: () => number
  readonly monotonic: () => number
}

interface Entry {
  readonly text: string
  /** By the monotonic clock. */
  readonly fetchedAt: number
  /** The time that the file has, by the system clock. Undefined if the file lacks these keys. */
  writtenAs: number | undefined
  isUsed: boolean
}

const decodeFile = Schema.decodeUnknownOption(
  Schema.Array(Schema.Struct({ source: Schema.String, fetched_at: Schema.Finite, jwks: Schema.String }))
)

/** The keys of a provider that the settings no longer name are dropped at this age. */
const unusedMillis = 30 * 86_400_000

export class KeptKeys {
  /** A provider may have withdrawn a key. */
  readonly onWithdrawn = new Signal()
  private readonly file: string | undefined
  private readonly log: EventLog
  private readonly clocks: Clocks
  private loaded: Map<string, Entry> | undefined

  /** Without a data directory, the keys last until the broker stops. */
  constructor(dataDir: string | undefined, log: EventLog, clocks: Clocks = realClocks) {
    this.file = dataDir === undefined ? undefined : path.join(dataDir, "token-keys.json")
    this.log = log
    this.clocks = clocks
  }

  find(source: string): Kept | undefined {
    const entry = this.entries.get(source)
    if (entry === undefined) return undefined
    entry.isUsed = true
    return { text: entry.text, ageMillis: this.ageOf(entry) }
  }

  /** Takes keys that were just downloaded. After a crash they may look older than they are, by up to `slackMillis`. */
  keep(source: string, text: string, slackMillis: number): void {
    const former = this.entries.get(source)
    const writtenAs = former?.text === text ? former.writtenAs : undefined
    this.entries.set(source, { text, fetchedAt: this.clocks.monotonic(), writtenAs, isUsed: true })
    this.save(slackMillis)
  }

  /** Writes the file if it lacks keys, or if one of its times is off by more than `slackMillis`. */
  save(slackMillis = 1_000): void {
    const { file, loaded } = this
    if (file === undefined || loaded === undefined) return
    const now = this.clocks.system()
    const timeOf = (entry: Entry) => Math.round(now - this.ageOf(entry))
    const isDue = (entry: Entry) => Math.abs(timeOf(entry) - (entry.writtenAs ?? Infinity)) >= slackMillis
    if (![...loaded.values()].some(isDue)) return
    for (const [source, entry] of loaded) if (!entry.isUsed && this.ageOf(entry) > unusedMillis) loaded.delete(source)
    const rows = [...loaded].map(([source, entry]) => ({ source, fetched_at: timeOf(entry), jwks: entry.text }))
    try {
      replaceDataFile(file, JSON.stringify(rows))
      for (const entry of loaded.values()) entry.writtenAs = timeOf(entry)
    } catch (error) {
      const reason = `${errorMessage(error)}. After a restart, tokens may be refused until their provider responds`
      this.log.warning("keys for JWT not saved", { source: file, reason }, tokenKeysStale)
    }
  }

  private ageOf({ fetchedAt }: Entry): number {
    return this.clocks.monotonic() - fetchedAt
  }

  /** A missing or damaged file is no error, because the next download replaces it. */
  private get entries(): Map<string, Entry> {
    if (this.loaded !== undefined) return this.loaded
    const { clocks, file } = this
    const text = file === undefined ? undefined : tryOr(() => readDataFile(file), undefined)
    const rows = Option.getOrElse(decodeFile(readRoundedJson(text ?? "")), () => [])
    return this.loaded = new Map(rows.map(({ fetched_at: writtenAs, jwks, source }) => {
      // A machine without a clock of its own starts in the past.
      const fetchedAt = clocks.monotonic() - Math.max(0, clocks.system() - writtenAs)
      return [source, { text: jwks, fetchedAt, writtenAs, isUsed: false }]
    }))
  }
}

const realClocks: Clocks = { system: () => Date.now(), monotonic: () => performance.now() }
