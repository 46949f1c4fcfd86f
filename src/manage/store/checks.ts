// Finds the alerts about the store and its disk.
import { Effect } from "effect"
import { statfs } from "node:fs/promises"
import { bytesText, counted } from "../../base/std/text.ts"
import { isOnNetwork } from "../../config/nodeAddresses.ts"
import { thisNode } from "../../metrics/Alerts.ts"
import {
  diskNearlyFull,
  noSynchronousStandby,
  storeDamaged,
  storeFailing,
  storeFull,
  storeLocked,
  storeNearlyFull
} from "../../store/alerts.ts"
import { lockAdvice, lockReason } from "../../store/Losses.ts"
import type { AlertCheck } from "../health/AlertCheck.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"

const ofWrites: AlertCheck<Parts<"clusteredNode" | "services">> = {
  kinds: [storeFailing, storeFull, storeNearlyFull],
  *find(node) {
    const { budget, journal, journal: { admission: { isOverQuota } } } = node.services
    // An idle node has no commit that could fail, but it misses its lease.
    const isCutOff = node.clusteredNode?.routes.parts.stores.isCutOff.value?.() === true
    const failing = journal.failing ?? (isCutOff ? { message: "the database does not respond" } : null)
    const message = failing === null ? budget.concern : `The store cannot write: ${failing.message}`
    // On a full disk some commits fail too. That must not turn one alert into two.
    const kind = isOverQuota ? storeFull : failing === null ? storeNearlyFull : storeFailing
    if (message !== undefined) yield { kind, subject: thisNode, message }
  }
}

/** A disk is nearly full if it has less free space than both of these. */
const lowBytes = 1024 ** 3
const lowPart = 0.1

const ofDisk: AlertCheck<Parts<"currentSettings" | "services">> = {
  kinds: [diskNearlyFull],
  probe: Effect.fnUntraced(function* (node) {
    const { budget, settings } = node.services
    // The store follows the free space anyway. So an idle broker with enough of it makes no call.
    if (!budget.isLimitedByDisk || budget.limitBytes - budget.usedBytes >= lowBytes) return []
    if (budget.concern !== undefined) return []
    // Without the figures, the store's own alerts remain.
    const disk = yield* Effect.option(Effect.tryPromise(() => statfs(settings.node.dataDir)))
    if (disk._tag === "None") return []
    const [free, size] = [disk.value.bavail * disk.value.bsize, disk.value.blocks * disk.value.bsize]
    if (free >= Math.min(lowBytes, lowPart * size)) return []
    const message = `${bytesText(free)} of ${bytesText(size)} are free.`
    return [{ kind: diskNearlyFull, subject: `disk of ${nodeName(node)}`, message }]
  })
}

/** The store itself keeps these losses until an operator accepts them. */
const ofLosses: AlertCheck<Parts<"currentSettings" | "losses" | "services">> = {
  kinds: [storeDamaged, storeLocked],
  *find(node) {
    const { all, all: [oldest], isLocked } = node.losses
    if (oldest === undefined) return
    yield {
      kind: isLocked ? storeLocked : storeDamaged,
      subject: `losses of ${nodeName(node)}`,
      message: isLocked
        ? `Clients are refused, because ${lockReason}. ${lockAdvice}.`
        : `Damage has cost data in ${counted(all.length, "place")}. \`emqttd ctl store status\` lists the losses.`,
      since: node.services.scheduler.clock.fromSystemTime(oldest.foundAt),
      count: all.length
    }
  }
}

/** One server may be the operator's choice, and a managed service may replicate it unseen. So that leaves health ok. */
const ofStandby: AlertCheck<Parts<"currentSettings" | "engine">> = {
  kinds: [noSynchronousStandby],
  *find({ currentSettings, engine }) {
    const standby = engine?.standby
    if (standby === undefined || standby === "synchronous" || !isOnNetwork(currentSettings)) return
    const about = { kind: noSynchronousStandby, subject: "database" }
    yield standby === "asynchronous"
      ? { ...about, message: "Commits do not wait for a standby, so a failover can lose acknowledged messages." }
      : { ...about, message: "The server shows no standby, so the cluster depends on it.", own: { severity: "info" } }
  }
}

export const checks: ReadonlyArray<
  AlertCheck<Parts<"clusteredNode" | "currentSettings" | "engine" | "losses" | "services">>
> = [
  ofWrites,
  ofDisk,
  ofLosses,
  ofStandby
]
