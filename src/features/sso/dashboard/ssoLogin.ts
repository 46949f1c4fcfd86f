// The page's half of single sign-on. features/sso/codeFlow.ts describes the flow.
import { tryOr } from "../../../base/std/errors.ts"
import { loadLogin, logIn, messageOf, request } from "../../../dashboard/state/api.ts"
import { Shared } from "../../../dashboard/state/Shared.ts"
import type { BegunLogin } from "../codeFlow.ts"
import { ssoLoginTexts } from "./loginTexts.ts"

export const redirectUri = new URL("sso/callback", location.href).href

/** Why the last login has failed. */
export const ssoError = new Shared<string | undefined>(undefined)

const attemptKey = `emqttd-sso ${redirectUri}`

export const beginSso = async (asksAgain: boolean): Promise<void> => {
  const body = { redirect_uri: redirectUri, asks_again: asksAgain }
  const { url, verifier }: BegunLogin = await (await request("POST", "sso/login", { body })).json()
  sessionStorage.setItem(attemptKey, verifier + location.hash)
  location.assign(url)
}

/** Browsers may deny the storage to a page in a frame. */
const take = (key: string): string | null =>
  tryOr(() => {
    const value = sessionStorage.getItem(key)
    sessionStorage.removeItem(key)
    return value
  }, null)

/** Finishes the login if the page comes from the provider. */
export const finishSso = (): Promise<void> | undefined => {
  const response = take("emqttd-sso-response")
  return response === null ? undefined : logInWith(response)
}

const logInWith = async (response: string): Promise<void> => {
  try {
    const [, verifier, hash] = /^([^#]+)(.*)/.exec(take(attemptKey) ?? "") ?? []
    if (verifier === undefined) throw new Error(ssoLoginTexts.otherTab)
    if (hash) location.replace(hash)
    await logIn({ body: { redirect_uri: redirectUri, verifier, response } }, "sso")
  } catch (error) {
    ssoError.set(messageOf(error))
    await loadLogin()
  }
}
