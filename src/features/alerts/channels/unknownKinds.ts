// Finds the names in the setting `kinds` of a channel that no part of the broker declares.
import type { KeyError } from "../../../config/guard/tablesOf.ts"
import { nearest } from "../../../config/suggest.ts"
import { alertKinds } from "../../../manage/health/alertKinds.ts"
import type { ChannelSettings } from "../settings/channels.ts"

export const unknownKinds = ({ kinds, name }: ChannelSettings): ReadonlyArray<KeyError> =>
  kinds.filter((kind) => !alertKinds.has(kind)).map((kind) => {
    const near = nearest(kind, [...alertKinds.keys()])
    const advice = near === undefined ? "emqttd ctl alerts kinds lists them" : `did you mean ${near}?`
    return { key: `channels.${name}.kinds`, message: `there is no kind of alert "${kind}"; ${advice}` }
  })
