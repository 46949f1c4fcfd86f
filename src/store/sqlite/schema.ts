// The tables of the database. A row is a key and a body (records/rows.ts) with a checksum at its end.
// Invariant: the broker never writes to a database of a newer version.
import type { DatabaseSync } from "node:sqlite"
import { StoreTrouble } from "./failures.ts"

export const storeVersion = 2
const journalBytes = 32 * 1024 * 1024
/** The bytes "emqt", which mark the database as a store of emqttd. */
const applicationId = 0x656d_7174

const recordTable = `
CREATE TABLE record(kind TEXT NOT NULL, key TEXT NOT NULL, body BLOB NOT NULL, PRIMARY KEY(kind, key)) WITHOUT ROWID;
`

/** The statements that turn a store of each version into one of the next version. */
const migrations: ReadonlyMap<number, string> = new Map([[1, recordTable]])

const tables = `
CREATE TABLE session(session INTEGER PRIMARY KEY, body BLOB NOT NULL);
CREATE TABLE subscription(session INTEGER NOT NULL, topic_filter TEXT NOT NULL, body BLOB NOT NULL,
  PRIMARY KEY(session, topic_filter)) WITHOUT ROWID;
CREATE TABLE message(message INTEGER PRIMARY KEY, body BLOB NOT NULL);
CREATE TABLE delivery(session INTEGER NOT NULL, sequence INTEGER NOT NULL, message INTEGER,
  exchange INTEGER NOT NULL, body BLOB NOT NULL, PRIMARY KEY(session, sequence)) WITHOUT ROWID;
CREATE INDEX delivery_message ON delivery(message) WHERE message IS NOT NULL;
CREATE TABLE awaiting_pubrel(session INTEGER NOT NULL, packet_identifier INTEGER NOT NULL, body BLOB NOT NULL,
  PRIMARY KEY(session, packet_identifier)) WITHOUT ROWID;
CREATE TABLE retained(topic TEXT PRIMARY KEY, body BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE highest(id INTEGER PRIMARY KEY CHECK(id = 1), session INTEGER NOT NULL, message INTEGER NOT NULL,
  committed_at INTEGER NOT NULL);
CREATE TABLE damaged(id INTEGER PRIMARY KEY, found_at INTEGER NOT NULL, from_table TEXT NOT NULL, key_1, key_2, body);
INSERT INTO highest VALUES(1, 0, 0, 0);
${recordTable}`

const numberOf = (database: DatabaseSync, pragma: string): number =>
  Number(Object.values(database.prepare(`PRAGMA ${pragma}`).get() ?? {})[0])

const requireVersion = (version: number, name: string): void => {
  if (version > storeVersion) {
    throw new StoreTrouble(
      "newer_version",
      `store ${name}: written by a newer emqttd (store version ${version}, this version supports ${storeVersion}); ` +
        "start the newer version, or choose another directory with --data"
    )
  }
}

/** Throws if the database is not a store, or if it has a newer version. */
export const requireStore = (database: DatabaseSync, name: string): void => {
  if (numberOf(database, "application_id") !== applicationId) {
    throw new StoreTrouble("other", `store ${name}: not a store of emqttd`)
  }
  requireVersion(numberOf(database, "user_version"), name)
}

/** Applies the settings of a connection. Creates the tables of a new database, and migrates an older one. */
export const prepareSchema = (database: DatabaseSync, name: string, sync: boolean): void => {
  const version = numberOf(database, "user_version")
  const found = numberOf(database, "application_id")
  const isNew = version === 0 && found === 0 && numberOf(database, "schema_version") === 0
  if (isNew) database.exec("PRAGMA auto_vacuum = INCREMENTAL")
  else requireStore(database, name)
  database.exec("PRAGMA journal_mode = WAL")
  // In WAL mode, NORMAL may lose the last commits in a power failure but never damages the database.
  database.exec(`PRAGMA synchronous = ${sync ? "FULL" : "NORMAL"}`)
  // On macOS, fsync leaves data in the disk's cache without this setting. Other systems ignore it.
  if (sync) database.exec("PRAGMA fullfsync = ON; PRAGMA checkpoint_fullfsync = ON")
  // The log grows with the largest batch. This cuts it back to its usual size afterwards.
  database.exec(`PRAGMA journal_size_limit = ${journalBytes}`)
  database.exec("PRAGMA wal_autocheckpoint = 0; PRAGMA cache_size = -32768; PRAGMA temp_store = MEMORY")
  if (!isNew) {
    // Changes nothing, but fails at once if the file is read-only. SQLite would open such a file without an error.
    database.exec("UPDATE highest SET session = session WHERE id = 0")
    migrate(database, version)
    return
  }
  database.exec(
    `BEGIN; ${tables} PRAGMA application_id = ${applicationId}; PRAGMA user_version = ${storeVersion}; COMMIT`
  )
}

/** Applies all migrations or none. */
const migrate = (database: DatabaseSync, from: number): void => {
  if (from === storeVersion) return
  const steps: Array<string> = []
  for (let version = from; version < storeVersion; version++) steps.push(migrations.get(version) ?? "")
  database.exec(`BEGIN IMMEDIATE; ${steps.join("\n")} PRAGMA user_version = ${storeVersion}; COMMIT`)
}
