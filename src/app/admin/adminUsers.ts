// The actions of the management API on the built-in users, which the node keeps itself. It answers when the change is
// on disk.
import { Effect, Semaphore } from "effect"
import type { AdminUsers } from "../../admin/AdminNode.ts"
import type { KeptUser } from "../../admin/accessApi.ts"
import { Refused } from "../../manage/faults.ts"
import type { AuthenticatorFailure } from "../../access/authentication/Authenticator.ts"
import type { ScramSettings } from "../../access/scram/Scram.ts"
import { makeUser, userFault } from "../../access/users/makeUser.ts"
import type { User } from "../../access/users/User.ts"
import type { UserDatabase } from "../../access/users/UserDatabase.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Journal } from "../../store/Journal.ts"
import { awaitDisk } from "./awaitDisk.ts"
import { logChange } from "./logChange.ts"

const asAnswer = ({ name, scram, superuser }: User): KeptUser => ({ name, superuser, scram: [...scram.keys()] })

const failed = ({ message }: AuthenticatorFailure) => new Refused({ message })

export interface AdminUsersParts {
  readonly users: UserDatabase
  /** Returns the settings in force. */
  readonly scram: () => ScramSettings
  readonly journal: Journal
  readonly log: EventLog
  /** Disconnects the clients of this user and returns how many there were. */
  readonly disconnectUser: (name: string) => number
}

export const adminUsers = ({ disconnectUser, journal, log, scram, users }: AdminUsersParts): AdminUsers => {
  // Hashing a password takes CPU time, so requests wait for each other.
  const turn = Semaphore.makeUnsafe(1)
  const made = (name: string, password: string, superuser: boolean) =>
    turn.withPermits(1)(Effect.mapError(makeUser(name, password, superuser, scram()), failed))
  return {
    list: (after, limit, skip) => ({ total: users.size, users: users.page(after, limit, skip).map(asAnswer) }),
    find: (name) => {
      const user = users.find(name)
      return user && asAnswer(user)
    },
    add: ({ name, password, superuser = false }) =>
      Effect.gen(function* () {
        const fault = userFault(name, password)
        if (fault !== undefined) return yield* new Refused({ message: fault })
        const user = yield* made(name, password, superuser)
        if (users.find(name) !== undefined) {
          return yield* new Refused({ message: `there is a user ${name} already`, code: "already_exists" })
        }
        if (users.isFull) return yield* new Refused({ message: "there are auth_users.max_users users already" })
        const { batch } = users.put(user)
        yield* logChange(log, "user added", { user_name: name, superuser })
        yield* awaitDisk(journal, batch)
      }),
    change: (name, { password, superuser }, kick) =>
      Effect.gen(function* () {
        const fault = password === undefined ? undefined : userFault(name, password)
        if (fault !== undefined) return yield* new Refused({ message: fault })
        if (users.find(name) === undefined) return false
        const fresh = password === undefined ? undefined : yield* made(name, password, false)
        const before = users.find(name)
        if (before === undefined) return false
        const { batch } = users.put({ ...before, ...fresh, superuser: superuser ?? before.superuser })
        yield* logChange(log, password === undefined ? "user changed" : "user has a new password", {
          user_name: name,
          superuser,
          sent_away: kick ? disconnectUser(name) : undefined
        })
        yield* awaitDisk(journal, batch)
        return true
      }),
    remove: (name, kick) =>
      Effect.gen(function* () {
        const removed = users.remove(name)
        // Another node of the cluster may have removed the user already, but these clients are connected to this node.
        const sentAway = kick ? disconnectUser(name) : undefined
        if (removed === undefined) return false
        yield* logChange(log, "user removed", { user_name: name, sent_away: sentAway })
        yield* awaitDisk(journal, removed.batch)
        return true
      })
  }
}
