// The contract between the broker and a feature.
import type { SettingsDeclaration } from "../../config/SettingsDeclaration.ts"
import type { Management } from "./Management.ts"

export interface Feature {
  /** The name of its folder. */
  readonly name: string
  readonly settings?: SettingsDeclaration
  readonly management?: Management
}

declare module "../server/ManagedNode.ts" {
  interface ManagedNode {
    readonly features: ReadonlyArray<Feature>
  }
}
