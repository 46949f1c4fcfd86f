// Decides whether the broker uses tenants, Kafka or a cluster. The page says nothing about a feature that is not in use,
// apart from the search of the settings and a choice after "Add".
import type { Config } from "../../manage/config/api.ts"
import type { JointStatus } from "../../manage/node/api.ts"
import { isOpen } from "./api.ts"
import { useResponses } from "./live.ts"
import { Shared, useShared } from "./Shared.ts"

const features = ["tenants", "kafka", "cluster"] as const
export type Feature = (typeof features)[number]

const settingsOf: Readonly<Record<Feature, RegExp>> = {
  tenants: /^(?:tenants|tenant_quotas|usage)\.|[._]tenants?(?:_\w+)?$/,
  kafka: /^kafka_sources\./,
  cluster: /^cluster\.|^node\.(?:name|workers?)$/
}

const alertKindsOf: Readonly<Record<Feature, RegExp>> = {
  tenants: /^tenants?_/,
  kafka: /^kafka_/,
  cluster: /^(?:cluster|member|forward|outbox)_|_differ$|^(?:link_refused|session_replaced|watch_incomplete)$/
}

/** The features whose settings are set, and those that have tenants or nodes. */
const signs = new Shared<Readonly<Partial<Record<`${Feature} ${"set" | "found"}`, boolean>>>>({})

const note = (sign: keyof typeof signs.value, isThere: boolean): void => {
  if ((signs.value[sign] ?? false) !== isThere) signs.set({ ...signs.value, [sign]: isThere })
}

const noteSettings = ({ fixed, stored }: Config): void => {
  // A single broker may have a name too.
  const all = [...fixed, ...stored].filter(({ key }) => key !== "node.name")
  for (const feature of features) note(`${feature} set`, all.some(({ key }) => settingsOf[feature].test(key)))
  note("kafka found", all.some(({ key, value }) => /^sinks\..*\.type$/.test(key) && value === "kafka"))
}

/** The frame of the page calls this once. */
export const useSignsOfUse = (): void => {
  useResponses<Config>("config", ({ value }) => value && noteSettings(value))
  useResponses<JointStatus>("status", ({ value }) => value && note("cluster found", value.nodes !== undefined))
  useResponses<{ readonly total: number }>(
    "tenants?limit=0",
    ({ value }) => value && note("tenants found", value.total > 0)
  )
}

/** False for a tenant's login, which knows nothing about the rest of the broker. */
export const isInUse = (feature: Feature): boolean =>
  isOpen("tenants") && Boolean(signs.value[`${feature} set`] || signs.value[`${feature} found`])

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
