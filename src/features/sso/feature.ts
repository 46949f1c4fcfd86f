// Single sign-on: operators log in through a provider of OpenID Connect.
import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"
import { settings } from "./settings/index.ts"
import { personLoginKind } from "./PersonLogins.ts"

export const sso: Feature = {
  name: "sso",
  settings,
  management,
  records: [personLoginKind]
}
