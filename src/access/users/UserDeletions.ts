// The markers of deleted users, which tell such a user from a later one of the same name. Each deletion raises the epoch
// of the name, and each session records the epoch at its last login. So no clock takes part, and a node that was away
// finds the sessions of the deleted user even if the name is in use again.
import { Schema } from "effect"
import { shownId, tenantOfSession } from "../../config/sessionIds.ts"
import { jsonCodec, type RecordKind } from "../../store/RecordKind.ts"
import type { RecordJournal } from "../../store/ReplicatedRecords.ts"
import { UserMarkers, UserRemoval, userRemovalKind } from "../removal/UserRemoval.ts"

const UserDeletion = Schema.Struct({
  ...UserRemoval.fields,
  epoch: Schema.Int,
  /** True if the deletion itself disconnects nobody. */
  keeps_clients: Schema.optional(Schema.Boolean)
})
export type UserDeletion = typeof UserDeletion.Type

export const userDeletionKind: RecordKind<UserDeletion> = {
  ...userRemovalKind,
  name: "user_deletion",
  title: "markers of deleted users",
  codec: jsonCodec(UserDeletion),
  share: { by: "broker", rule: "A tenant's deletion replaces its oldest marker, once the tenant has 1,000." },
  backup: "whole"
}

export class UserDeletions extends UserMarkers<UserDeletion> {
  private readonly userKey: () => string

  /** `userKey` returns `auth_users.key`. */
  constructor(journal: RecordJournal, userKey: () => string) {
    super(journal, userDeletionKind)
    this.userKey = userKey
  }

  nextEpoch(name: string): number {
    return (this.find(name)?.epoch ?? 0) + 1
  }

  /** Finds the last deletion of the name with which the client of this session logs in. */
  ofSession(sessionId: string, userName: string | null | undefined): UserDeletion | undefined {
    if (this.size === 0) return undefined
    const name = this.userKey() === "client_id" ? shownId(sessionId) : userName
    const deletion = typeof name === "string" ? this.find(name) : undefined
    return deletion?.tenant === tenantOfSession(sessionId) ? deletion : undefined
  }
}
