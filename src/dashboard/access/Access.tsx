// Shows users, access rules and their test, bans, and API keys.
import { AccessRules } from "./AccessRules.tsx"
import { AccessTest } from "./AccessTest.tsx"
import { Bans } from "./Bans.tsx"
import { Keys } from "./Keys.tsx"
import { Users } from "./Users.tsx"

export const Access = () => (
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
