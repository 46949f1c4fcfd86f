// A further way to log in to the dashboard and the API. These rules hold even while the feature's code is not loaded.
// Its extension sets `logins.provider`, so only one feature can have such a method.
import type { ListedSource } from "../../access/tenants/listSources.ts"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import type { Settings } from "../../config/Settings.ts"
import type { RecordKind } from "../../store/RecordKind.ts"
import type { RecordJournal, ReplicatedRecords } from "../../store/ReplicatedRecords.ts"

export interface LoginMethod {
  /** One of the feature's kinds of records. A record goes with the tenant whose key is in its field `tenant`. */
  readonly kind: RecordKind
  readonly makeRecords: (journal: RecordJournal, clock: SteadyClock) => ReplicatedRecords<unknown>
  /** True if the login form offers the method. The page finds this under the name of the feature. */
  readonly isOffered: (settings: Settings) => boolean
  /** Returns why accounts and API keys must not log browsers in. Their present logins do not count then either. */
  readonly whyNoLocalLogins: (settings: Settings) => string | undefined
  /** Says which tenants its logins reach. */
  readonly sources: (settings: Settings) => ReadonlyArray<ListedSource>
  /** A sentence for a response with the status 401. */
  readonly advice: (settings: Settings) => string | undefined
}

export const whyNoLocalLogins = (
  features: ReadonlyArray<{ readonly login?: LoginMethod }>,
  settings: Settings
): string | undefined => features.flatMap(({ login }) => login?.whyNoLocalLogins(settings) ?? [])[0]
