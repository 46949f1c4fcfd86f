// The alerts of the store.
import { type AlertKind, fiveMinutes } from "../metrics/AlertKind.ts"

export const storeFailing: AlertKind = {
  name: "store_failing",
  severity: "critical",
  title: "The store cannot write",
  advice: "Check the disk or the database. The broker retries, and acknowledges no durable message meanwhile. See: " +
    "emqttd ctl store status",
  manual: "docs/operate/store.md",
  ends: "check",
  concern: "store",
  counters: ["store_failures_total"]
}

export const storeFull: AlertKind = {
  name: "store_full",
  severity: "critical",
  title: "The store is full",
  advice: "Free up space on the disk, raise store.max_size, or delete abandoned sessions. See: emqttd ctl store status",
  manual: "docs/operate/store.md#when-the-disk-is-full",
  ends: "check",
  concern: "store",
  counters: ["store_quota_reached_total"]
}

export const storeNearlyFull: AlertKind = {
  name: "store_nearly_full",
  severity: "warning",
  title: "The store is short of space",
  advice: "Free up space on the disk, raise store.max_size, or delete abandoned sessions. See: emqttd ctl store status",
  manual: "docs/operate/store.md#see-what-uses-the-space",
  ends: "check",
  concern: "store"
}

export const diskNearlyFull: AlertKind = {
  name: "disk_nearly_full",
  severity: "warning",
  title: "The disk is nearly full",
  advice: "Delete or move other files on the disk of the data directory, such as old logs and backups. On a full " +
    "disk, the broker refuses durable messages. See: emqttd ctl store status",
  manual: "docs/operate/store.md#when-the-disk-is-full",
  ends: "check",
  delayMillis: 5 * 60_000,
  concern: "store"
}

export const storeTrouble: AlertKind = {
  name: "store_trouble",
  severity: "warning",
  title: "An operation of the store has failed",
  advice: "Check the disk or the database. The broker retries, and messages wait meanwhile. See: emqttd ctl store " +
    "status",
  manual: "docs/operate/store.md",
  ends: fiveMinutes,
  concern: "store"
}

export const storeDamaged: AlertKind = {
  name: "store_damaged",
  severity: "error",
  title: "The store is damaged and has lost data",
  advice: "Check the disk, and restore a backup if you need the data. Then run: emqttd ctl store accept-losses",
  manual: "docs/operate/store.md#repair-a-corrupt-database",
  ends: "check",
  concern: "store"
}

export const storeRescued: AlertKind = {
  name: "store_rescued",
  severity: "error",
  title: "The data of an earlier run is not in the store",
  advice: "Restore the copy if you need its sessions and messages, and delete it. Then acknowledge this alert.",
  manual: "docs/operate/store.md#where-the-data-is-stored",
  ends: "acknowledgement",
  concern: "store"
}

export const commitsLost: AlertKind = {
  name: "commits_lost",
  severity: "error",
  title: "The database has lost commits",
  advice: "Publish the messages of that time again, and repeat its changes to users, access rules and settings. Give " +
    "the database a synchronous standby. Then acknowledge this alert.",
  manual: "docs/operate/store.md#when-the-database-loses-commits",
  ends: "acknowledgement",
  concern: "store"
}

export const noSynchronousStandby: AlertKind = {
  name: "no_synchronous_standby",
  severity: "warning",
  title: "The database has no synchronous standby",
  advice:
    "Set synchronous_standby_names in PostgreSQL, or synchronous_mode in Patroni, and leave store.durability at " +
    "fsync. If your provider replicates the disk, or you accept the risk, run: emqttd ctl alerts silence --kind " +
    "no_synchronous_standby",
  manual: "docs/operate/store.md#check-the-standby",
  ends: "check",
  delayMillis: fiveMinutes,
  concern: "store"
}

export const storeLocked: AlertKind = {
  name: "store_locked",
  severity: "critical",
  title: "The store has lost security records",
  advice: "See what is lost with `emqttd ctl store status`. Enter these users, access rules or settings again, and " +
    "run `emqttd ctl store accept-losses`. Or stop the broker and restore a backup.",
  manual: "docs/operate/store.md#repair-a-corrupt-database",
  ends: "check",
  concern: "store"
}
