// Decides whether the broker uses tenants, Kafka sources or a cluster. The page says nothing about a feature that is
// not in use, apart from the search of the settings and a choice after "Add".
import type { Config } from "../../manage/config/api.ts"
import type { JointStatus } from "../../manage/node/api.ts"
import type { TenantsPage } from "../../features/tenants/api.ts"
import { isOpen } from "./api.ts"
import { useResponses } from "./live.ts"
import { Shared, useShared } from "./Shared.ts"

const features = ["tenants", "kafkaSources", "cluster"] as const
type Feature = (typeof features)[number]

const settingsOf: Readonly<Record<Feature, RegExp>> = {
  tenants: /^(?:tenants|tenant_quotas|usage)\.|[._]tenants?(?:_\w+)?$/,
  kafkaSources: /^kafka_sources\./,
  cluster: /^cluster\.|^node\.(?:name|workers?)$/
}

const alertKindsOf: Readonly<Record<Feature, RegExp>> = {
  tenants: /^tenants?_/,
  kafkaSources: /^kafka_/,
  cluster: /^(?:cluster|member|forward|outbox)_|_differ$|^(?:link_refused|session_replaced|watch_incomplete)$/
}

const signs = new Shared({ hasTenants: false, hasSources: false, hasClusterSettings: false, hasNodes: false })

const note = (sign: keyof typeof signs.value, isThere: boolean): void => {
  if (signs.value[sign] !== isThere) signs.set({ ...signs.value, [sign]: isThere })
}

const noteSettings = ({ fixed, stored }: Config): void => {
  const all = [...fixed, ...stored]
  note("hasSources", all.some(({ key }) => settingsOf.kafkaSources.test(key)))
  note("hasClusterSettings", all.some(({ key }) => key.startsWith("cluster.")))
}

/** The frame of the page calls this once. */
export const useSignsOfUse = (): void => {
  useResponses<Config>("config", ({ value }) => value && noteSettings(value))
  useResponses<JointStatus>("status", ({ value }) => value && note("hasNodes", value.nodes !== undefined))
  useResponses<TenantsPage>("tenants?limit=0", ({ value }) => value && note("hasTenants", value.total > 0))
}

/** False for a tenant's login, which knows nothing about the rest of the broker. */
export const isInUse = (feature: Feature): boolean => {
  const { hasClusterSettings, hasNodes, hasSources, hasTenants } = signs.value
  return isOpen("tenants") &&
    { tenants: hasTenants, kafkaSources: hasSources, cluster: hasClusterSettings || hasNodes }[feature]
}

/** Renders the component again when a feature comes into use, or goes out of it. */
export const useFeatures = (): void => void useShared(signs)

export const useInUse = (feature: Feature): boolean => {
  useFeatures()
  return isInUse(feature)
}

const isOffered = (patterns: typeof settingsOf) => (name: string): boolean =>
  features.every((feature) => isInUse(feature) || !patterns[feature].test(name))

/** False for the key of a setting whose feature is not in use. */
export const isOfferedSetting = isOffered(settingsOf)

export const isOfferedAlertKind = isOffered(alertKindsOf)
