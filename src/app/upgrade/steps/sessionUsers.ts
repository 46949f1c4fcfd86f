// The upgrade step for `authentication.takeover = "same_user"`. The store has only the last user of each client id. So
// it shows a change of users only if that user can no longer log in with the client id: the next client must be another.
import { Effect } from "effect"
import { isStoredLogin, type User, userKind, userOf } from "../../../access/users/User.ts"
import { someOf, truncated } from "../../../base/std/text.ts"
import { verifiedUserOf } from "../../../broker/session/access/sessionHolder.ts"
import { isOfClient, sessionIdOf, sessionIdOfRow, shownClient, shownId } from "../../../config/sessionIds.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { UpgradeStep } from "../../../manage/upgrade/UpgradeStep.ts"
import { eachRecord, eachSession } from "../../../store/eachRecord.ts"

/** True if a name that the store lacks cannot log in. */
const hasOnlyStoredUsers = ({ authentication, listeners }: Settings): boolean => {
  const types = [authentication.links, ...listeners.map((one) => one.authentication)].flat()
  return types.some(isStoredLogin) && types.every((type) => isStoredLogin(type) || type === "anonymous") &&
    !listeners.some(({ certificateAs }) => certificateAs.startsWith("user_name"))
}

export const sessionUsers: UpgradeStep = {
  name: "session_users",
  find: Effect.fnUntraced(function* ({ loaded: { originOf, settings }, store }) {
    const isDecided = originOf(["authentication", "takeover"]) !== undefined
    if (isDecided || store === undefined || settings.auth_users.key === "client_id") return undefined
    const users = new Map<string, User>()
    const boundIds = new Set<string>()
    yield* eachRecord(store, userKind.name, ({ key, value }) => {
      const user = userOf(key, value)
      if (user !== undefined) users.set(key, user)
      if (user?.clientId !== undefined && user.isDisabled !== true) {
        boundIds.add(sessionIdOf(user.clientId, user.tenant))
      }
    })
    const knowsAll = hasOnlyStoredUsers(settings)
    const blocked: Array<string> = []
    yield* eachSession(store, ({ row }) => {
      const [id, name] = [sessionIdOfRow(row), verifiedUserOf(row)]
      if (name === null || row.expiryMillis === 0 || row.outdated === true || !isOfClient(id) || boundIds.has(id)) {
        return
      }
      const user = users.get(name)
      const isShutOut = user === undefined
        ? knowsAll
        : user.isDisabled === true || (user.clientId !== undefined && user.clientId !== shownId(id))
      if (isShutOut) blocked.push(`${truncated(shownClient(id), 64)} of ${truncated(name, 64)}`)
    })
    if (blocked.length === 0) return undefined
    return {
      loss: "A session is now only for its own user. The users of these sessions can no longer log in with their " +
        `client ids, so a device that returns with another login is refused: ${someOf(blocked)}.`,
      choices: [{
        line: `authentication.takeover = "same_user"`,
        effect: "refuses it until you run: emqttd ctl sessions assign CLIENT_ID --to USER"
      }, {
        line: `authentication.takeover = "anyone"`,
        effect: "lets every client read or discard the queue of any other"
      }]
    }
  })
}
