// Logs in by single sign-on with the requests that the page sends.
import { assert } from "vitest"
import { send } from "./browserLogin.ts"
import type { CookieJar, OidcProvider } from "./OidcProvider.ts"

/** Returns the body that finishes the login. */
export const visitProvider = async (provider: OidcProvider, url: string, user: string, cookies?: CookieJar) => {
  const redirect_uri = `${url}/sso/callback`
  const begun = await send("POST", `${url}/sso/login`, { origin: url }, { redirect_uri })
  assert.strictEqual(begun.status, 200, begun.text)
  const { url: atProvider, verifier } = JSON.parse(begun.text)
  return { redirect_uri, verifier, response: new URL(await provider.visit(atProvider, user, cookies)).search }
}

export const finishLogin = (url: string, body: unknown) => send("POST", `${url}/sso`, { origin: url }, body)

/** Returns the headers that the page sends. The login ends at `endsAt`, which may be another node. */
export const logInBySso = async (
  provider: OidcProvider,
  url: string,
  user: string,
  { cookies, endsAt = url }: { readonly cookies?: CookieJar; readonly endsAt?: string } = {}
) => {
  const { cookie = "", status, text, token } = await finishLogin(
    endsAt,
    await visitProvider(provider, url, user, cookies)
  )
  assert.strictEqual(status, 204, text)
  return { cookie: cookie.split(";")[0] ?? "", origin: url, "emqttd-token": token }
}

/** Returns the name and the role, or the status. */
export const whoIs = async (
  url: string,
  { cookie, "emqttd-token": token }: {
    readonly cookie: string
    readonly "emqttd-token": string | ReadonlyArray<string>
  }
): Promise<string | number | undefined> => {
  const { status, text } = await send("GET", `${url}/dashboard/login`, { cookie, "emqttd-token": token })
  if (status !== 200) return status
  const { name, role } = JSON.parse(text)
  return `${name}, ${role}`
}
