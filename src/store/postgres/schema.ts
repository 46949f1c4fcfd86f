// The tables in PostgreSQL, in their own schema (docs/store.md). The first node that uses the schema creates them.
// Invariant: the broker never writes to a schema of a newer version. Topics and filters are keyed by a hash, because an
// index entry can have at most 2,700 bytes.
export const storeVersion = 3

/** `schema` has been validated: it has only letters, digits and underscores. */
export const recordStatements = (schema: string): ReadonlyArray<string> => [
  `CREATE TABLE IF NOT EXISTS "${schema}".record(kind text COLLATE "C" NOT NULL, key_hash bytea NOT NULL, key text COLLATE "C" NOT NULL,
    body bytea NOT NULL, PRIMARY KEY (kind, key_hash))`,
  `CREATE INDEX IF NOT EXISTS record_key ON "${schema}".record(kind, left(key, 600))`
]

/** The tables that version 3 has added. Compressing their bodies would cost more time than writing them. */
export const queueStatements = (schema: string): ReadonlyArray<string> => [
  `CREATE TABLE IF NOT EXISTS "${schema}".log(batch bigint PRIMARY KEY, body bytea NOT NULL)`,
  `CREATE TABLE IF NOT EXISTS "${schema}".queue(session bigint NOT NULL, first bigint NOT NULL, last bigint NOT NULL, deliveries int NOT NULL,
    inline int NOT NULL, owed_bytes bigint NOT NULL, body bytea NOT NULL, PRIMARY KEY (session, first))`,
  `CREATE TABLE IF NOT EXISTS "${schema}".shared_message(message bigint PRIMARY KEY, users int NOT NULL, body bytea NOT NULL)`,
  `ALTER TABLE "${schema}".log ALTER body SET STORAGE EXTERNAL`,
  `ALTER TABLE "${schema}".queue ALTER body SET STORAGE EXTERNAL`
]

export interface SchemaStatements {
  /** Needs the privilege CREATE on the database. */
  readonly schema: string
  /** Need the privilege CREATE on the schema. */
  readonly tables: ReadonlyArray<string>
  /** Inserts the only row of `highest`. */
  readonly first: string
}

/** docs/store.md lists these statements for administrators. */
export const statementsFor = (schema: string): SchemaStatements => ({
  schema: `CREATE SCHEMA "${schema}"`,
  tables: [
    `CREATE TABLE IF NOT EXISTS "${schema}".highest(id int PRIMARY KEY CHECK (id = 1), version int NOT NULL, session bigint NOT NULL,
    message bigint NOT NULL, committed_at bigint NOT NULL)`,
    `CREATE TABLE IF NOT EXISTS "${schema}".session(session bigint PRIMARY KEY, body bytea NOT NULL)`,
    `CREATE TABLE IF NOT EXISTS "${schema}".subscription(session bigint NOT NULL, filter_key bytea NOT NULL, topic_filter text NOT NULL,
    body bytea NOT NULL, PRIMARY KEY (session, filter_key))`,
    `CREATE TABLE IF NOT EXISTS "${schema}".awaiting_pubrel(session bigint NOT NULL, packet_identifier int NOT NULL, body bytea NOT NULL,
    PRIMARY KEY (session, packet_identifier))`,
    `CREATE TABLE IF NOT EXISTS "${schema}".retained(topic_key bytea PRIMARY KEY, topic text COLLATE "C" NOT NULL, body bytea NOT NULL)`,
    `CREATE INDEX IF NOT EXISTS retained_topic ON "${schema}".retained(left(topic, 600))`,
    ...recordStatements(schema),
    ...queueStatements(schema)
  ],
  first: `INSERT INTO "${schema}".highest VALUES (1, ${storeVersion}, 0, 0, 0) ON CONFLICT DO NOTHING`
})
