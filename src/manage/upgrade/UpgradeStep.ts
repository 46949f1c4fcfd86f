// A changed default that can lock out the clients of an installation which was set up before that change. Until the
// operator has decided, `emqttd check` fails, and a running broker follows the new default and raises an alert.
// app/upgrade/ finds the open steps. New installations have none.
import type { Effect } from "effect"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"

export interface UpgradeStep {
  /** The store keeps this name while the step is open. */
  readonly name: string
  /** Returns undefined if the installation loses no client, or if the operator has decided. */
  readonly find: (installation: Installation) => Effect.Effect<Decision | undefined, StoreFailure>
}

export interface Installation {
  /** With the stored settings. `originOf` says whether the operator has set a key. */
  readonly loaded: LoadedSettings
  /** The store of this node, or of one of its workers. Undefined if the node stores nothing. */
  readonly store: Pick<Engine, "readRecords" | "readRetained" | "readSessions"> | undefined
}

export interface Decision {
  /** Says who loses what, as in "Clients on this machine now need a login." */
  readonly loss: string
  /** Each of them ends the step. The recommended one comes first. */
  readonly choices: ReadonlyArray<Choice>
}

export interface Choice {
  /** A setting as a line of TOML with its whole key, such as `access.anonymous = "nowhere"`, or a command. */
  readonly line: string
  /** As in "refuses them". */
  readonly effect: string
}
