// Describes a watch, for `emqttd ctl` and the dashboard.
import type { ListedWatch } from "./api.ts"

export const selectionOf = ({ devices, except, tags, topics }: ListedWatch): string =>
  [...devices, ...tags.map((tag) => `tag ${tag}`), ...topics, ...except.map((one) => `not ${one}`)].join(", ")

export const conditionText = (
  { for_seconds, until, when }: NonNullable<ListedWatch["values"]>,
  spanText: (seconds: number) => string
): string => `when ${when}${for_seconds === 0 ? "" : ` for ${spanText(for_seconds)}`}${until && `, until ${until}`}`
