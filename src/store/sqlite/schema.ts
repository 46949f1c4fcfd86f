// The tables of the database, which docs/internals/store.md describes, and the settings of a connection. The broker
// never writes to a database of a newer version.
import type { DatabaseSync } from "node:sqlite"
import { tablesOfFormat2 } from "../migration/format2/sqliteSchema.ts"
import { hasLog, isKnownVersion } from "../migration/versions.ts"
import { storeVersion } from "../storeVersion.ts"
import { StoreError } from "./failures.ts"

const journalBytes = 32 * 1024 * 1024
/** The bytes "emqt", which mark the database as a store of emqttd. */
export const applicationId = 0x656d_7174

const sessionTables = `
CREATE TABLE session(session INTEGER PRIMARY KEY, body BLOB NOT NULL);
CREATE TABLE subscription(session INTEGER NOT NULL, topic_filter TEXT NOT NULL, body BLOB NOT NULL,
  PRIMARY KEY(session, topic_filter)) WITHOUT ROWID;
CREATE TABLE awaiting_pubrel(session INTEGER NOT NULL, packet_identifier INTEGER NOT NULL, body BLOB NOT NULL,
  PRIMARY KEY(session, packet_identifier)) WITHOUT ROWID;
CREATE TABLE highest(id INTEGER PRIMARY KEY CHECK(id = 1), session INTEGER NOT NULL, message INTEGER NOT NULL,
  committed_at INTEGER NOT NULL);
CREATE TABLE damaged(id INTEGER PRIMARY KEY, found_at INTEGER NOT NULL, from_table TEXT NOT NULL, key_1, key_2, body);
INSERT INTO highest VALUES(1, 0, 0, 0);`

/** New chunks go to the end of `queue`. Its index has the whole head of each, so a start reads no body. */
export const queueTables = `
CREATE TABLE log(batch INTEGER PRIMARY KEY, body BLOB NOT NULL);
CREATE TABLE queue(id INTEGER PRIMARY KEY, session INTEGER NOT NULL, first INTEGER NOT NULL, last INTEGER NOT NULL,
  deliveries INTEGER NOT NULL, inline INTEGER NOT NULL, owed_bytes INTEGER NOT NULL, size INTEGER NOT NULL,
  body BLOB NOT NULL);
CREATE INDEX queue_head ON queue(session, first, last, deliveries, inline, owed_bytes, size);
CREATE TABLE shared_message(message INTEGER PRIMARY KEY, users INTEGER NOT NULL, body BLOB NOT NULL);`

/** These have an id, because a table without one takes a whole page for each row of more than 1,000 bytes. */
export const namedTables = `
CREATE TABLE retained(id INTEGER PRIMARY KEY, topic TEXT NOT NULL UNIQUE, body BLOB NOT NULL);
CREATE TABLE record(id INTEGER PRIMARY KEY, kind TEXT NOT NULL, key TEXT NOT NULL, body BLOB NOT NULL,
  UNIQUE(kind, key));`

export const timeChecksumTable = "CREATE TABLE time_checksum(id INTEGER PRIMARY KEY, checksum INTEGER NOT NULL);"

/** SQLite keeps the text of each statement, and all releases have used the same texts. */
export const isOwnStatement = (sql: string): boolean =>
  [sessionTables, queueTables, namedTables, tablesOfFormat2, timeChecksumTable].some((all) => all.includes(`${sql};`))

export const numberOf = (database: DatabaseSync, pragma: string): number =>
  Number(Object.values(database.prepare(`PRAGMA ${pragma}`).get() ?? {})[0])

/** Returns the version. Throws if the database is not a store, or if it has a newer version. */
export const requireStore = (database: DatabaseSync, name: string): number => {
  if (numberOf(database, "application_id") !== applicationId) {
    throw new StoreError("other", `store ${name}: not a store of emqttd`)
  }
  const version = numberOf(database, "user_version")
  if (isKnownVersion(version)) return version
  throw new StoreError(
    "newer_version",
    `store ${name}: written by a newer emqttd (store version ${version}, this version supports ${storeVersion}); ` +
      "start the newer version, or choose another directory with --data"
  )
}

const maxCacheBytes = 32 * 1024 * 1024

/** Sets the size of the page cache. */
export const limitCache = (database: DatabaseSync, bytes = maxCacheBytes): void =>
  database.exec(`PRAGMA cache_size = -${Math.ceil(Math.min(bytes, maxCacheBytes) / 1024)}`)

/** Applies the settings of a connection, and gives a new database the tables of `newVersion`. Returns its version. */
export const prepareSchema = (
  database: DatabaseSync,
  name: string,
  sync: boolean,
  newVersion: number = storeVersion
): number => {
  const version = numberOf(database, "user_version")
  const found = numberOf(database, "application_id")
  const isNew = version === 0 && found === 0 && numberOf(database, "schema_version") === 0
  if (isNew) database.exec("PRAGMA auto_vacuum = INCREMENTAL")
  else requireStore(database, name)
  // A backup holds the commits back for a moment (snapshots.ts).
  database.exec("PRAGMA busy_timeout = 5000")
  database.exec("PRAGMA journal_mode = WAL")
  // In WAL mode, NORMAL may lose the last commits in a power failure but never damages the database.
  database.exec(`PRAGMA synchronous = ${sync ? "FULL" : "NORMAL"}`)
  // On macOS, fsync leaves data in the disk's cache without this setting. Other systems ignore it.
  if (sync) database.exec("PRAGMA fullfsync = ON; PRAGMA checkpoint_fullfsync = ON")
  // The log grows with the largest batch. This cuts it back to its usual size afterwards.
  database.exec(`PRAGMA journal_size_limit = ${journalBytes}`)
  database.exec("PRAGMA wal_autocheckpoint = 0; PRAGMA temp_store = MEMORY")
  limitCache(database)
  // A deleted row leaves no copy in a page that is written anyway.
  database.exec("PRAGMA secure_delete = FAST")
  if (!isNew) {
    // Changes nothing, but fails at once if the file is read-only. SQLite would open such a file without an error.
    database.exec("UPDATE highest SET session = session WHERE id = 0")
    return version
  }
  database.exec(
    `BEGIN; ${sessionTables} ${hasLog(newVersion) ? queueTables + namedTables + timeChecksumTable : tablesOfFormat2}
    PRAGMA application_id = ${applicationId}; PRAGMA user_version = ${newVersion}; COMMIT`
  )
  return newVersion
}
