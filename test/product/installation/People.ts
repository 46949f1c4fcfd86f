// Single sign-on: an administrator and the administrator of a tenant log in at a real OpenID Connect provider.
import { assert } from "vitest"
import { send } from "../../support/browserLogin.ts"
import type { OidcProvider } from "../../support/OidcProvider.ts"
import { logInBySso, whoIs } from "../../support/ssoLogin.ts"
import type { Cluster } from "./Cluster.ts"
import type { Diary } from "./Diary.ts"

export class People {
  private readonly provider: OidcProvider
  private readonly cluster: Cluster
  private readonly diary: Diary
  private logins = 0

  constructor(provider: OidcProvider, cluster: Cluster, diary: Diary) {
    this.provider = provider
    this.cluster = cluster
    this.diary = diary
  }

  async switchOn(): Promise<void> {
    const { cluster, provider } = this
    provider.users.set("carl", { groups: ["acme-admins"] })
    await provider.allow(...cluster.machines.map(({ dashboard }) => `${dashboard}/`))
    const settings = { ...provider.settings, tenant_administrators: "acme=acme-admins", viewers: [] }
    await cluster.set(Object.fromEntries(Object.entries(settings).map(([key, value]) => [`sso.${key}`, value])))
  }

  /** Both log in at the next machine. Each machine then knows the administrator, and shows the tenant only its devices. */
  async logIn(devicesOfAcme: ReadonlyArray<string>): Promise<void> {
    const { machines } = this.cluster
    const { dashboard } = machines[this.logins++ % machines.length]!
    const ann = await logInBySso(this.provider, dashboard, "ann")
    const carl = await logInBySso(this.provider, dashboard, "carl")
    for (const { dashboard, name } of machines) {
      await this.diary.until(`${name} knows both logins`, async () => {
        const known = [await whoIs(dashboard, ann), await whoIs(dashboard, carl)]
        return known.filter((who) => !`${who}`.endsWith(", administrator")).map(String)
      })
      await this.diary.until(`${name} lists the devices of acme`, async () => {
        const { status, text } = await send("GET", `${dashboard}/api/v1/devices`, { ...carl, origin: dashboard })
        assert.strictEqual(status, 200, text)
        const listed: ReadonlyArray<string> = JSON.parse(text).devices.map(({ client_id }) => client_id)
        assert.includeMembers([...devicesOfAcme], [...listed])
        return devicesOfAcme.filter((id) => !listed.includes(id))
      })
    }
  }
}
