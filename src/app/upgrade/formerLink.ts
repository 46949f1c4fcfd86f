// Translates the frames on a link to a node of 0.5.0, so that the cluster's parts know only today's layouts. Pure.
import { FrameKind, type Peer } from "../../cluster/Bus.ts"
import type { FrameTranslation } from "../../cluster/links/Link.ts"
import { delayedChunk } from "./formerMessages.ts"
import { recordTranslations } from "./formerRecordFrames.ts"
import { sessionPart } from "./formerSessionPart.ts"

const formerVersion = 2

/** By the kind of the frame. All other frames are the same in both versions. */
const translations: ReadonlyMap<number, FrameTranslation> = new Map([
  [FrameKind.DelayedChunk, delayedChunk],
  [FrameKind.SessionPart, sessionPart],
  ...recordTranslations
])

export const translationsFor = ({ version }: Peer): ReadonlyMap<number, FrameTranslation> | undefined =>
  version === formerVersion ? translations : undefined
