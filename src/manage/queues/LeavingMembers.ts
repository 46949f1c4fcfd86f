// Says which messages of shared groups a change deletes. The queue of a group ends with its last member.
import { getOrInsert, sumOf } from "../../base/std/collections.ts"
import { groupKeyOf } from "../../broker/router/Queues.ts"
import type { Session } from "../../broker/session/Session.ts"
import type { Cost } from "../preview/schemas.ts"

interface Group {
  readonly messages: number
  readonly members: number
  readonly membersHere: number
  leaving: number
}

export class LeavingMembers {
  private readonly groups = new Map<string, Group>()

  /** Call it before the session ends these subscriptions. */
  add(session: Session, topicFilters = session.subscriptions?.topicFilters() ?? []): this {
    for (const key of new Set(topicFilters.map(groupKeyOf))) {
      const queue = key === undefined ? undefined : session.services.groups.get(key)
      if (queue === undefined) continue
      const { counts, members, subQueues } = queue
      const first = () => ({
        messages: subQueues.size,
        members: counts.all,
        membersHere: [...members.all].length,
        leaving: 0
      })
      getOrInsert(this.groups, queue.key, first).leaving++
    }
    return this
  }

  get cost(): Cost {
    const count = this.messagesOf(({ leaving, members }) => leaving >= members)
    return { effect: "deletes", of: "queued_messages", count, detail: "of shared groups that lose their last member" }
  }

  /** For a change that other nodes make too. */
  get costWithOtherNodes(): Cost {
    const count = this.messagesOf(({ leaving, members, membersHere }) => leaving >= membersHere && leaving < members)
    const detail = "of shared groups, if these lose their members on the other nodes too"
    return { effect: "may_delete", of: "queued_messages", count, detail }
  }

  private messagesOf(ends: (group: Group) => boolean): number {
    return sumOf(this.groups.values(), (group) => ends(group) ? group.messages : 0)
  }
}
