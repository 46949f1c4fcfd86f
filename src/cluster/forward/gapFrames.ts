// The frames and records of gaps. A gap stands for messages that a session may have missed while it moved, because
// neither its former node nor its next one could reach their origin. Plain functions. Invariant: for each node where
// the session has been, a gap says which messages of the origin the session got there.
import { Buffer } from "node:buffer"
import { createHash } from "node:crypto"
import * as Layout from "../Layout.ts"
import type { Position } from "./Entry.ts"
import { positionField } from "./forwardFrames.ts"

/** On `node`, the session got the messages of the origin after position `after`, up to and including `until`. */
export const Stay = Layout.struct({ node: Layout.text, after: positionField, until: positionField })
export type Stay = Layout.Type<typeof Stay>
const Stays = Layout.list(Stay, Layout.uint16)

export interface Gap {
  /** The node with the session chooses the id. The gap gets a new one when it changes. */
  readonly id: string
  /** The node whose messages are missing. */
  readonly origin: string
  readonly clientId: string
  /** The last one is the present node. */
  readonly stays: ReadonlyArray<Stay>
}

/** Sent by the node that a session leaves. It says for each origin which messages the session has got so far. */
export const SeenBefore = Layout.struct({ clientId: Layout.text, origins: Layout.map(Stays) })

/** Returns a key that is the same for all sessions with the same stays. Messages for these sessions carry it. */
export const gapKey = (stays: ReadonlyArray<Stay>): string =>
  `$gap/${createHash("sha256").update(JSON.stringify(stays)).digest("base64url").slice(0, 20)}`

export const forever: Position = { epoch: Number.MAX_SAFE_INTEGER, sequence: 0 }

/** A gap has at most this many stays. The oldest ones are dropped. */
export const mostStays = 16

/** The frame Gaps is a list of these. Their origin is its receiver. */
export const ReportedGap = Layout.struct({ id: Layout.text, clientId: Layout.text, stays: Stays })
export type ReportedGap = Layout.Type<typeof ReportedGap>

/** Records of the node that has the session. The key is the id of the gap. */
export const gapKind = "cluster_gap"
/**
 * The origin records the gaps that it has filled, so that it does not fill them again. The key consists of the
 * reporting node and the id of the gap.
 */
export const filledKind = "cluster_gap_filled"

export const GapRecord = Layout.struct({ origin: Layout.text, clientId: Layout.text, stays: Stays })

/** Returns undefined if the record is damaged. */
export const gapOf = (id: string, value: Uint8Array): Gap | undefined => {
  try {
    return { id, ...GapRecord.read(Buffer.from(value)) }
  } catch {
    return undefined
  }
}
