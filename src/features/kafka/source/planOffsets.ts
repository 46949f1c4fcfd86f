// Decides where each partition is read, from what the source knows and what its group has committed. Pure.
// Invariant: only a source that has never run uses its setting `start`.

export interface Committed {
  readonly offset: number
  /** The text that was committed with the offset. */
  readonly metadata: string
}

/** A source commits this text with each offset. Kafka's tools and other consumers commit another one. */
export const signature = (topicId: string, run: string): string => `emqttd ${topicId} ${run}`

const signed = /^emqttd (\S*) (\S+)$/

export interface Known {
  readonly topicId: string
  /** By partition. */
  readonly offsets: ReadonlyArray<number>
  /** True for the positions of a running source, and false for its checkpoint, which may be older than its commits. */
  readonly isLive: boolean
}

export interface Situation {
  readonly topicId: string
  /** One for each partition of the topic. */
  readonly committed: ReadonlyArray<Committed | undefined>
  readonly known: Known | undefined
  /** Tells this run of the source from all others. */
  readonly run: string
  /** The offsets of its last commit, and of a later one that may have failed. A server may drop their text. */
  readonly sent: ReadonlyArray<ReadonlyArray<number>>
  /** True if the group has had members since the last commit. What they have read is not published yet. */
  readonly hadMembers: boolean
}

export interface Plan {
  /** By partition. "start" stands for the setting. */
  readonly offsets: ReadonlyArray<number | "beginning" | "start">
  readonly isTopicNew: boolean
  /** True if Kafka has lost offsets that the source had committed. */
  readonly areExpired: boolean
  /** The number of partitions whose offsets somebody else has set, and the offsets that this skips. */
  readonly reset: number
  readonly skipped: number
  /** True if another run of a source has committed since this one did. */
  readonly hasRival: boolean
}

const differ = (one: string, other: string): boolean => one !== "" && other !== "" && one !== other

export const planOffsets = ({ committed, hadMembers, known, run, sent, topicId }: Situation): Plan => {
  const isTopicNew = differ(known?.topicId ?? "", topicId)
  const own = isTopicNew ? [] : known?.offsets ?? []
  const found = { areExpired: false, reset: 0, skipped: 0, hasRival: false }
  const offsets = committed.map((one, partition) => {
    const position = own[partition]
    const [, ofTopic = "", ofRun] = signed.exec(one?.metadata ?? "") ?? []
    if (one === undefined || differ(ofTopic, topicId) || (hadMembers && ofRun === undefined && known !== undefined)) {
      found.areExpired ||= one === undefined && position !== undefined
      if (position !== undefined) return position
      // A new partition or topic begins at 0. If Kafka has deleted its first records already, the fetch reports them.
      if (known !== undefined && known.offsets.length > 0) return 0
      return known !== undefined || committed.some((other) => other !== undefined) ? "beginning" : "start"
    }
    if (position === undefined) return one.offset
    if (ofRun !== undefined) {
      if (known?.isLive !== true) return one.offset
      found.hasRival ||= ofRun !== run
      return position
    }
    if (sent.some((offsets) => offsets[partition] === one.offset)) return position
    if (one.offset !== position) found.reset++
    found.skipped += Math.max(0, one.offset - position)
    return one.offset
  })
  return { ...found, offsets, isTopicNew }
}
