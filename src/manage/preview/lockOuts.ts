// Says how a change of bans, accounts or API keys would lock administrators out. The socket of `emqttd ctl` depends on
// none of these, so such a change is allowed after a warning.
import type { Account } from "../../access/accounts/Account.ts"
import type { Ban } from "../../access/bans/Ban.ts"
import { onlyBan } from "../../access/bans/BanList.ts"
import { ctlPrincipal, httpClientId, type Principal } from "../Principal.ts"
import type { Parts } from "../server/NodeParts.ts"

const wayBack = (command: string, { tenant }: Principal): string =>
  tenant === undefined
    ? `To get back in, run emqttd ctl ${command} on the machine of a node`
    : "To get back in, ask another administrator or the operator"

/** Bans of addresses apply to all principals of HTTP, and bans of names to API keys (web/identifyPrincipal.ts). */
export const lockOutsOfBan = (principal: Principal, ban: Ban): ReadonlyArray<string> => {
  const { keyName: userName, subject: { address } } = principal
  const who = { address, userName, clientId: userName && httpClientId(userName) }
  return principal === ctlPrincipal || onlyBan(ban).find(who, -Infinity) === undefined
    ? []
    : [`locks you out: the ban covers your own requests. ${wayBack("bans remove", principal)}`]
}

const isLastAdministrator = ({ builtIn: { accounts } }: Parts<"builtIn">, { name, role, tenant }: Account): boolean =>
  role === "administrator" &&
  ![...accounts.all()].some((one) => one.name !== name && one.role === role && one.tenant === tenant)

const noAdministrator = "no administrator can log in to the dashboard with a password any more"

export const lockOutsOfAccount = (
  node: Parts<"builtIn">,
  principal: Principal,
  account: Account
): ReadonlyArray<string> => {
  if (isLastAdministrator(node, account)) {
    return [`deletes the last account of an administrator: ${noAdministrator}. ${wayBack("accounts add", principal)}`]
  }
  return principal.name === `account ${account.name}` ? ["locks you out: you are logged in with this account"] : []
}

/** The account gets the other role. */
export const lockOutsOfRole = (
  node: Parts<"builtIn">,
  principal: Principal,
  account: Account
): ReadonlyArray<string> => {
  const way = wayBack("accounts role", principal)
  if (isLastAdministrator(node, account)) return [`demotes the last administrator: ${noAdministrator}. ${way}`]
  return principal.name === `account ${account.name}` ? [`makes you a viewer, who cannot undo this. ${way}`] : []
}

export const lockOutsOfKey = (principal: Principal, name: string): ReadonlyArray<string> =>
  principal.keyName === name ? [`locks you out: you are using this key. ${wayBack("keys add", principal)}`] : []
