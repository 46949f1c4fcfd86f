// Single sign-on: operators log in through a provider of OpenID Connect.
import { Effect } from "effect"
import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"
import { personLoginKind, PersonRecords } from "./PersonRecords.ts"
import { settings } from "./settings/index.ts"
import { hasDashboardClient } from "./settings/sso.ts"
import { ssoSources } from "./settings/ssoSources.ts"
import { SsoService } from "./SsoService.ts"

export const sso: Feature = {
  name: "sso",
  settings,
  management,
  records: [personLoginKind],
  login: {
    kind: personLoginKind,
    makeRecords: (journal, clock) => new PersonRecords(journal, clock),
    isOffered: ({ sso }) => hasDashboardClient(sso),
    whyNoLocalLogins: ({ sso }) => sso.localLogins ? undefined : "Local logins are switched off (sso.local_logins).",
    sources: ({ sso }) => ssoSources(sso),
    advice: ({ sso }) =>
      sso.issuer === "" || sso.ctlClientId === "" ? undefined : `People can log in with "emqttd ctl login --url URL".`
  },
  checkStart: ({ sso }) =>
    sso.issuer === ""
      ? Effect.void
      : Effect.flatMap(Effect.promise(() => import("./readSsoFiles.ts")), ({ checkSsoFiles }) => checkSsoFiles(sso)),
  extensions: [{
    noun: "single sign-on",
    phase: "cluster",
    isNeeded: ({ sso }) => sso.issuer !== "",
    provides: SsoService,
    load: () => import("./layer.ts")
  }]
}
