// The authenticator "anonymous" lets clients in without a password if `access.anonymous` allows their address. If the
// chain has other authenticators, this one allows only clients without a user name. The other authenticators check the
// clients that give a name.
import { isLoopback } from "../../base/platform/addresses.ts"
import type { AnonymousAccess } from "../../config/Settings.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { allow, type Authenticator, type Deny, deny, ignore, noUserName } from "../authentication/Authenticator.ts"

/**
 * `alone` means that the chain has no other authenticator, so clients with a user name are let in too. `takesNames`
 * means that nothing on this node checks user names, so the names that clients give are used as they are.
 */
export const anonymousAuthenticator = (
  anonymous: AnonymousAccess,
  alone: boolean,
  takesNames = alone
): Authenticator => {
  const keptOut = deny(ReasonCode.NotAuthorized, addressRefusal(anonymous))
  const withoutName: Deny = { ...keptOut, cause: "no_user_name" }
  const lets = (address: string): boolean =>
    anonymous === "anywhere" || (anonymous === "loopback" && isLoopback(address))
  return {
    name: "anonymous",
    cacheable: false,
    check: ({ address, userName }) => {
      if (userName !== undefined && !alone) return ignore
      if (lets(address)) return takesNames && userName !== undefined ? { ...allow, userName } : allow
      if (anonymous === "nowhere" && userName === undefined) return alone ? withoutName : noUserName
      return alone ? keptOut : ignore
    },
    // When an authenticator begins to check names, clients with an unchecked name have to connect again.
    stillAllows: ({ address, alternativeName, certificateName, certificateSubject, userName }) =>
      lets(address) &&
      (userName === undefined ||
        (alone && (takesNames || [certificateName, certificateSubject, alternativeName].includes(userName))))
  }
}

export const addressRefusal = (anonymous: AnonymousAccess): string =>
  `access.anonymous = "${anonymous}" refuses this address`
