// The contract between the broker and a feature. Each folder of features/ exports one from its feature.ts, and
// app/features.ts lists them. Every start and every command loads that file, so it has declarations and no code.
import type { Effect } from "effect"
import type { Settings } from "../../config/Settings.ts"
import type { LazyCode, SettingsDeclaration } from "../../config/SettingsDeclaration.ts"
import type { Alerting } from "../../metrics/AlertKind.ts"
import type { RecordKind } from "../../store/RecordKind.ts"
import type { Cost } from "../preview/schemas.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { UpgradeStep } from "../upgrade/UpgradeStep.ts"
import type { Extension } from "./Extension.ts"
import type { LoginMethod } from "./LoginMethod.ts"
import type { Management } from "./Management.ts"

export interface FeatureCosts {
  /**
   * Counts the data of the feature that the settings `next` would delete on this node. It changes nothing. A loss that
   * the change makes possible is listed even with the count 0, because a node that does not respond may have more.
   */
  readonly costsOf: (
    node: Parts<"currentSettings" | "extensions" | "sessions">,
    next: Settings
  ) => Effect.Effect<ReadonlyArray<Cost>>
}

export interface Feature {
  /** The name of its folder. */
  readonly name: string
  /** The features that it imports, each through an index.ts. */
  readonly uses?: ReadonlyArray<string>
  readonly settings?: SettingsDeclaration
  /** Its endpoints, commands and parts of the site. Its pages are in dashboard/pages.tsx. */
  readonly management?: Management
  /** The records that all nodes share. Loading, replication, joins, backups and exports follow from their kinds. */
  readonly records?: ReadonlyArray<RecordKind>
  /** The exports of its files alerts.ts. */
  readonly alerts?: Readonly<Record<string, Alerting>>
  /** Its changed defaults that can lock out the clients of an existing installation. */
  readonly upgradeSteps?: () => Promise<ReadonlyArray<UpgradeStep>>
  /** Its part of the preview of a change of settings. `isNeeded` gets the settings in force. */
  readonly costs?: LazyCode<FeatureCosts>
  readonly login?: LoginMethod
  /** Checks the settings of the file before the start touches the store. An error ends the start. */
  readonly checkStart?: (
    ofFile: Settings
  ) => Effect.Effect<void, { readonly message: string; readonly exitCode: number }>
  /** The parts of it that run in the broker. */
  readonly extensions?: ReadonlyArray<Extension>
}

declare module "../server/NodeParts.ts" {
  interface CoreParts {
    readonly features: ReadonlyArray<Feature>
  }
}
