// The upgrade steps of this release. A feature declares its own.
import type { UpgradeStep } from "../../manage/upgrade/UpgradeStep.ts"
import { features } from "../features.ts"
import { accessRuleSources } from "./steps/accessRuleSources.ts"
import { databaseTls, httpResponses, tokenAudience } from "./steps/backEnds.ts"
import { controlCharacters } from "./steps/controlCharacters.ts"
import { httpUsers } from "./steps/httpUsers.ts"
import { ignoredProtection } from "./steps/ignoredProtection.ts"
import { localLogins, sysReaders } from "./steps/localClients.ts"
import { mountedResponseTopics } from "./steps/mountedResponseTopics.ts"
import { sessionUsers } from "./steps/sessionUsers.ts"

export const upgradeSteps = async (): Promise<ReadonlyArray<UpgradeStep>> => [
  httpResponses,
  tokenAudience,
  databaseTls,
  controlCharacters,
  mountedResponseTopics,
  accessRuleSources,
  ignoredProtection,
  localLogins,
  sysReaders,
  httpUsers,
  sessionUsers,
  ...(await Promise.all(features.map((feature) => feature.upgradeSteps?.() ?? []))).flat()
]
