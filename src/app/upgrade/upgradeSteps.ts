// The upgrade steps of this release. A feature declares its own.
import type { UpgradeStep } from "../../manage/upgrade/UpgradeStep.ts"
import { features } from "../features.ts"

export const upgradeSteps = async (): Promise<ReadonlyArray<UpgradeStep>> => [
  ...(await Promise.all(features.map((feature) => feature.upgradeSteps?.() ?? []))).flat()
]
