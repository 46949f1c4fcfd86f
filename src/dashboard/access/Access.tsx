// Shows users, access rules and their test, bans, and API keys.
import { useEffect } from "preact/hooks"
import { loadLogin } from "../state/api.ts"
import { AccessRules } from "./AccessRules.tsx"
import { AccessTest } from "./AccessTest.tsx"
import { Bans } from "./Bans.tsx"
import { Keys } from "./Keys.tsx"
import { Users } from "./Users.tsx"

export const Access = () => {
  // The notes about settings may be outdated after a reload.
  useEffect(() => void loadLogin(), [])
  return (
    <div class="columns">
      <div class="part">
        <Users />
        <AccessRules />
      </div>
      <div class="part">
        <AccessTest />
        <Bans />
        <Keys />
      </div>
    </div>
  )
}
