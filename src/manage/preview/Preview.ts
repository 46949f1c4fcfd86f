// Adds up the costs of a change, words them, and decides whether they need a confirmation. Pure. The nodes,
// `emqttd ctl` and the dashboard all use it.
import { sumOf } from "../../base/std/collections.ts"
import { bytesText, counted } from "../../base/std/text.ts"
import type { Missing, NodeResponse } from "../combining.ts"
import type { Cost, Preview } from "./schemas.ts"

/** The header with the preview, as JSON, of a change whose response has no body. */
export const previewHeader = "emqttd-preview"

const nouns: { readonly [Of in Cost["of"]]: string } = {
  clients: "client",
  subscriptions: "subscription",
  sessions: "session",
  queued_messages: "message",
  history_messages: "message",
  retained_messages: "retained message",
  delayed_messages: "delayed message",
  dead_letters: "dead letter",
  files: "file",
  days: "day"
}

const textOf = ({ bytes, count, detail, effect, of }: Cost): string =>
  [
    effect === "may_delete" ? "may delete" : effect,
    counted(count, nouns[of]),
    bytes ? `(${bytesText(bytes)})` : "",
    detail
  ].filter((part) => part !== "").join(" ")

const keyOf = ({ detail, effect, of }: Cost): string => `${effect} ${of} ${detail}`

/** Every node has all retained messages, and the same days. */
const add = (one: Cost, other: Cost): Cost =>
  one.of === "retained_messages" || one.of === "days" ? one.count >= other.count ? one : other : {
    ...one,
    count: one.count + other.count,
    ...(one.bytes ?? other.bytes) !== undefined && { bytes: (one.bytes ?? 0) + (other.bytes ?? 0) }
  }

export const isLoss = ({ effect }: Cost): boolean => effect === "deletes" || effect === "may_delete"

const isOfMessages = ({ of }: Cost): boolean => of.endsWith("_messages") || of === "dead_letters"

/** FNV-1a. It only keeps the value of `confirm` short. */
const digestOf = (text: string): string => {
  let hash = 0x811c9dc5
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
  return (hash >>> 0).toString(36)
}

/** All that a person confirms, each with its count. */
const stakesOf = ({ costs, lock_outs }: Pick<Preview, "costs" | "lock_outs">) => [
  ...costs.filter(isLoss).map((cost) => [digestOf(keyOf(cost)), cost.count] as const),
  ...lock_outs.map((line) => [digestOf(line), 1] as const)
]

interface Circumstances {
  readonly lock_outs?: ReadonlyArray<string> | undefined
  readonly missing?: ReadonlyArray<Missing>
  readonly as_of?: string | undefined
}

/** A loss with the count 0 says that the change can delete such data. So a node that is missing may lose some. */
export const previewOf = (
  all: ReadonlyArray<Cost>,
  { as_of, lock_outs = [], missing = [] }: Circumstances = {}
): Preview => {
  const costs = [...Map.groupBy(all, keyOf).values()].map((same) => same.reduce(add))
    .filter(({ count }) => count > 0).map((cost) => ({ ...cost, text: textOf(cost) }))
  const total = (effect: Cost["effect"]) =>
    sumOf(costs, (one) => one.effect === effect && (!isLoss(one) || isOfMessages(one)) ? one.count : 0)
  const stakes = stakesOf({ costs, lock_outs })
  return {
    costs,
    disconnects: total("disconnects"),
    silences: total("silences"),
    deletes: total("deletes"),
    may_delete: total("may_delete"),
    lock_outs,
    missing,
    needs_confirmation: stakes.length > 0 || (missing.length > 0 && all.some(isLoss)),
    confirm: stakes.map((stake) => stake.join("-")).join(".") || "nothing",
    ...as_of !== undefined && { as_of }
  }
}

export const cannotCount = "its version cannot count them"

interface NodeCosts {
  readonly node: string
  readonly costs?: ReadonlyArray<Cost> | undefined
  readonly faults: ReadonlyArray<string>
}

/** For a change of settings. A node that has no costs has not responded, or cannot count them. */
export const previewOfNodes = (nodes: ReadonlyArray<NodeCosts>): Preview =>
  previewOf(nodes.flatMap(({ costs = [] }) => costs), {
    missing: nodes.flatMap(({ costs, faults: [reason = cannotCount], node }) => costs ? [] : [{ node, reason }])
  })

/** Joins the previews that several nodes have made of their own parts of a deletion, or several requests of one. */
export const jointPreview = (all: ReadonlyArray<NodeResponse<{ readonly preview?: Preview | undefined }>>): Preview => {
  const marks = all.map(({ response }) => response.preview?.as_of)
  return previewOf(all.flatMap(({ response }) => response.preview?.costs ?? []), {
    missing: all.flatMap(({ node, response }) => response.preview?.missing ?? [{ node, reason: cannotCount }]),
    as_of: marks.includes(undefined) ? undefined : [...new Set(marks)].join(".")
  })
}

/** History and queues grow while a person reads the question. Up to a tenth more is what that person has agreed to. */
export const isMateriallyMore = (count: number, shown: number): boolean => count > shown * 1.1

/** True if the change deletes other things, or materially more of them, than the preview with this `confirm` said. */
export const exceeds = (preview: Preview, confirm: string): boolean => {
  const shown = new Map(confirm.split(".").map((stake) => [stake.split("-")[0], Number(stake.split("-")[1]) || 0]))
  return stakesOf(preview).some(([digest, count]) => isMateriallyMore(count, shown.get(digest) ?? 0))
}

export const previewLines = (preview: Preview | undefined): ReadonlyArray<string> =>
  preview === undefined ? [] : [
    ...preview.costs.map(({ text }) => text),
    ...preview.lock_outs,
    ...preview.missing.map(({ node, reason }) => `the counts lack ${node}: ${reason}`)
  ]

export const costsHaveGrown = "The change would now delete more than you have confirmed."
