// Checks whether a client that was a superuser at its CONNECT still is one. Wills need this check, because a will may
// be published long after its CONNECT.
import type { AuthUsersSettings } from "../../config/Settings.ts"
import type { Subject } from "../rules/Rule.ts"
import type { Scram } from "../scram/Scram.ts"
import { type AuthenticationInForce, chainFor } from "./Authentication.ts"

/** `userKey` returns `auth_users.key` of the settings in force. */
export const superuserCheck =
  (authentication: AuthenticationInForce, scram: Scram, userKey: () => AuthUsersSettings["key"]) =>
  ({ address = "", by, certificateName, clientId, listener = "", superuser, userName }: Subject): boolean => {
    if (!superuser) return false
    if (by === undefined) return true
    // SCRAM is not an authenticator of the chain. It uses the users of the authenticator "users".
    if (by.startsWith("SCRAM-")) return scram.isSuperuser((userKey() === "client_id" ? clientId : userName) ?? "")
    const client = { address, certificateName, clientId, listener, superuser, userName }
    return chainFor(authentication, listener).stillAllows(by, client)
  }
