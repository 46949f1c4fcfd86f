// The decision about Response Topics that get a prefix, which listeners and bridges share.
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { Decision } from "./UpgradeStep.ts"

/** `keys` are the settings that switch the prefix on. The choices are about the first one that is not set. */
export const responseTopicDecision = (
  { originOf }: LoadedSettings,
  keys: ReadonlyArray<ReadonlyArray<string>>,
  prefix: string
): Decision | undefined => {
  const [key, ...others] = keys.filter((one) => originOf(one) === undefined).map((one) => one.join("."))
  if (key === undefined) return undefined
  return {
    loss: `A Response Topic of MQTT 5 now gets ${prefix}, so the replies of services that add it themselves get lost.` +
      (others.length === 0 ? "" : ` Decide the same for ${others.join(", ")}.`),
    choices: [
      { line: `${key} = true`, effect: "adds it; right unless your services or clients add it" },
      { line: `${key} = false`, effect: "does not add it, so a reply can be aimed at the topics of others" }
    ]
  }
}
