// Decides whether the broker uses an optional feature, such as a cluster. The page says nothing about one that is
// not in use, apart from the search of the settings and a choice after "Add".
import type { Config } from "../../manage/config/api.ts"
import { isOpen } from "./api.ts"
import { useResponses } from "./live.ts"
import { Shared, useShared } from "./Shared.ts"
import { Slot } from "./Slot.tsx"

/** The core's widgets ask for these two. A feature adds its name by module augmentation. */
export interface OptionalFeatureNames {
  readonly cluster: true
  readonly tenants: true
}
type Feature = keyof OptionalFeatureNames

/** Tests the responses of an endpoint. */
interface Sign {
  readonly path: string
  readonly isIn: (response: never) => boolean
}

export const optionalFeatures = new Slot<{
  readonly name: Feature
  /** Each of these shows that the feature is in use. */
  readonly signs: ReadonlyArray<Sign>
  readonly settings: RegExp
  readonly alertKinds: RegExp
  /** The search of the settings shows this link for these words. */
  readonly link: { readonly words: RegExp; readonly text: string; readonly open: () => void }
}>()

export const settingsBelow = (table: string): Sign => ({
  path: "config",
  isIn: ({ fixed, stored }: Config) => [...fixed, ...stored].some(({ key }) => key.startsWith(`${table}.`))
})

const seen = new Shared<ReadonlyArray<Sign>>([])

const note = (sign: Sign, isThere: boolean): void => {
  if (seen.value.includes(sign) === isThere) return
  seen.set(isThere ? [...seen.value, sign] : seen.value.filter((one) => one !== sign))
}

/** The frame of the page calls this once. */
export const useSignsOfUse = (): void => {
  for (const sign of optionalFeatures.fills.flatMap(({ signs }) => signs)) {
    useResponses<never>(sign.path, ({ value }) => value && note(sign, sign.isIn(value)))
  }
}

/** False for a tenant's login, which knows nothing about the rest of the broker. */
export const isInUse = (feature: Feature): boolean =>
  isOpen("tenants") &&
  optionalFeatures.fills.some(({ name, signs }) => name === feature && signs.some((one) => seen.value.includes(one)))

/** Renders the component again when a feature comes into use, or goes out of it. */
export const useFeatures = (): void => void useShared(seen)

export const useInUse = (feature: Feature): boolean => {
  useFeatures()
  return isInUse(feature)
}

const isOffered = (kind: "settings" | "alertKinds") => (name: string): boolean =>
  optionalFeatures.fills.every((feature) => isInUse(feature.name) || !feature[kind].test(name))

/** False for the key of a setting whose feature is not in use. */
export const isOfferedSetting = isOffered("settings")

export const isOfferedAlertKind = isOffered("alertKinds")
