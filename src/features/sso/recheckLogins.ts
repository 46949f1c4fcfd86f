// Asks the provider again about the person behind a request, by a refresh. Providers send no logout for a person whom
// they disable. Only a request has the cookie that decrypts the refresh token, and open streams repeat their check.
// Invariant: a refresh token is used only under its lease. The disk and the other nodes have its successor before the
// lease is over.
import { setTimeout as sleep } from "node:timers/promises"
import { getOrInsert } from "../../base/std/collections.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { settle } from "../../manage/web/dashboard/settle.ts"
import { secretsInCookies } from "../../manage/web/loginCookie.ts"
import { askForLease } from "./askForLease.ts"
import type { KeptTokens } from "./PersonLogins.ts"
import { reportFailure } from "./ssoClientOf.ts"
import { SsoFailed } from "./SsoFailed.ts"
import type { Sso } from "./SsoService.ts"

/** A login that has not lapsed waits only this long for a slow provider. */
const patienceMillis = 2_000
const pollMillis = 100

export const recheckLogins = (
  node: Parts<"clusteredNode" | "counters" | "isClosing" | "journal" | "log">,
  sso: Sso
) => {
  const [{ log }, { people }] = [node, sso]

  const end = (secret: string, reason: string): void => {
    const person = people.stateOf(secret)?.name
    if (person !== undefined) log.info("login by single sign-on ended", { person, reason })
    people.end(secret)
  }

  /** New tokens are a new version, which is due at once. Its lease becomes the back-off. */
  const keepAndBackOff = async (secret: string, tokens: KeptTokens): Promise<void> => {
    people.keepTokens(secret, tokens)
    const version = people.stateOf(secret)?.version
    if (version === undefined || await askForLease(node.clusteredNode, people.leases, { version }) !== "granted") return
    await askForLease(node.clusteredNode, people.leases, { version, isOver: true })
  }

  const refresh = async (secret: string, version: string): Promise<void> => {
    const tokens = people.tokensOf(secret)
    if (tokens?.refreshToken === undefined) return
    const client = await sso.client()
    if (client instanceof SsoFailed) return
    const isCurrent = () => people.stateOf(secret)?.version === version && !node.isClosing
    const ask = () => askForLease(node.clusteredNode, people.leases, { version })
    let lease = await ask()
    while (lease === "running" && isCurrent()) lease = await sleep(pollMillis).then(ask)
    if (lease !== "granted" || !isCurrent()) return
    const response = await client.refresh(tokens, tokens.refreshToken)
    if (node.isClosing) return
    if (!(response instanceof SsoFailed)) {
      if (response.person.role === undefined) end(secret, "no mapping gives a role any more")
      else people.confirm(secret, response)
    } else if (response.kind === "refused") end(secret, response.message)
    else {
      reportFailure(node, response)
      if (response.tokens !== undefined) await keepAndBackOff(secret, response.tokens)
    }
    await settle(node)
    await askForLease(node.clusteredNode, people.leases, { version, isOver: true })
  }

  const running = new Map<string, Promise<void>>()

  const recheck = async (secret: string): Promise<void> => {
    const state = people.stateOf(secret)
    if (state?.isDue !== true) return
    const { version } = state
    const done = getOrInsert(running, version, () => refresh(secret, version).finally(() => running.delete(version)))
    await Promise.race([done, sleep(patienceMillis, undefined, { ref: false })])
    const isLapsed = () => people.stateOf(secret)?.isLapsed === true && !node.isClosing
    if (isLapsed()) await done
    // The page now shows the login form, so the cookie must not work again later.
    if (isLapsed()) end(secret, "the provider has not confirmed it")
  }

  return async ({ headers }: Request): Promise<void> => {
    if (people.records.size === 0) return
    await Promise.all(secretsInCookies((name) => headers.get(name)).map(({ secret }) => recheck(secret)))
  }
}
