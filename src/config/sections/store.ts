// `[store]`: which data survives a restart, and where it is stored.
import { addressText, choice, duration, durationOrAuto, integer, size, text } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const store = section({
  isFileOnly: true,
  fields: {
    engine: setting("engine", "Storage engine", choice(["sqlite", "postgres", "memory"]), "sqlite", "uniform")`
      Where the broker stores sessions, messages, users and settings: "sqlite" (a file in node.data_dir), "postgres"
      (the database at store.url) or "memory" (nothing survives a restart). If store.url is set, the default is
      "postgres", unless the data directory has a SQLite store.`,
    durability: setting("durability", "Durability", choice(["fsync", "process", "memory"]), "fsync", "uniform")`
      Which failures an acknowledged message survives. With "fsync" it survives a power failure. With "process" it
      survives a crash of the broker, but a power failure can lose it. With "memory" the broker writes nothing to
      disk.`,
    url: setting("url", "URL", addressText("the address of a PostgreSQL database"), "")`
      The address of the PostgreSQL database: "postgres://user:password@host:5432/database".

      Give all nodes of a cluster the same address. The broker creates its schemas at the first start. Separate brokers
      in one database each need their own "?schema=name", with letters, digits and _ (docs/reference/store.md). With
      "one:5432,two:5432" as the host, the broker uses the server that is the primary. This setting does not appear in
      logs or dumps.`,
    ca: setting("ca", "CA certificates", text("the path of a file"), "")`
      A PEM file with the CA that signed the certificate of that server. The connection must then be encrypted.
      "" = sslmode and sslrootcert in url decide (docs/reference/databases.md).`,
    refuseAfterMillis: setting("refuse_after", "Time to wait for the store", durationOrAuto("1s", "10m"), "auto")`
      If the store hangs, is locked or cannot be reached, clients that need it wait for this time, {range}. Then they
      are refused, and /readyz fails. Choose more than a restart or a failover of your database takes. "auto" is 45 s
      with PostgreSQL, and 10 s with SQLite. If a disk is full, the broker refuses clients at once.`,
    retryIntervalMillis: setting("retry_interval", "Retry interval", duration("100ms", "10m"), "1s")`
      If the store cannot save changes (full disk, unreachable database), the broker tries again after this time,
      {range}. Until it succeeds, QoS 1 and 2 messages that must be stored are rejected.`,
    maxBytes: setting("max_size", "Maximum database size", size("0B", "1TiB"), "0B")`
      The largest size of the SQLite database, {range}; "0B" = only the disk limits it. Near the limit, streams delete
      their oldest messages. At the limit, the broker refuses messages that it would have to store.

      The publisher then gets 0x97 Quota exceeded, or is disconnected if it uses MQTT 3. This lasts until clients have
      received enough of the stored messages (docs/operate/store.md). With workers, each has its own database with
      this limit.`,
    commitDelayMillis: setting("commit_delay", "Commit delay", duration("0s", "100ms"), "20ms")`
      How long a PUBACK may wait so that the messages of many publishers share one commit, {range}. The broker commits
      at once if it is quiet, or if the wait would slow a client down (docs/concepts/durability.md). No message is
      acknowledged before it is safe. "0s" commits each message as soon as possible.`,
    gatherMillis: setting("gather", "Time to gather writes", durationOrAuto("0s", "10m"), "auto")`
      How long the broker delays writes, to spare a memory card. A crash loses the delayed changes, but no acknowledged
      message (docs/concepts/durability.md). With "auto", a retained QoS 0 topic that changes often waits for five
      minutes, and only its last value is written. All other retained changes wait 2 s at most. With a time, {range},
      all retained messages with QoS 0 wait that long. So do subscribers' PUBACKs, wills and QoS 0 history, up to 10 s.
      "0s" writes each retained message at once.`,
    maxPendingBytes: setting("max_pending", "Maximum pending changes", size("1MiB", "1GiB"), "8MiB")`
      Changes that wait in memory while the previous batch is written, {range}. That batch may need the same amount
      again, and 8 MiB block the event loop for about 10 ms. At this limit, the broker stops reading from clients that
      publish retained messages, or QoS 1 and 2 messages for durable sessions, until the next commit. If the store
      fails, retained messages with QoS 0 are delivered but not retained (retained_rejected_total).`,
    maxHeldAnswers: setting("max_held_answers", "Maximum held acknowledgements", integer(1, 65_535), 1_024)`
      Acknowledgements to or from one client that may wait for the store, {range} each way. At this number the broker
      stops reading from the client, and its keep alive does not expire (connections_held_total).`
  }
})

export type StoreSettings = typeof store.defaults

/** With its default settings, Patroni promotes a standby up to 40 s after the primary is lost. A file has no failover. */
export const refuseAfterOf = ({ engine, refuseAfterMillis }: StoreSettings): number =>
  refuseAfterMillis !== "auto" ? refuseAfterMillis : engine === "postgres" ? 45_000 : 10_000
