// Finds the names in the setting `kinds` of a channel that no part of the broker declares.
import { catalogOf } from "../../../config/Catalog.ts"
import type { KeyError } from "../../../config/guard/tablesOf.ts"
import type { Settings } from "../../../config/Settings.ts"
import { nearest } from "../../../config/suggest.ts"
import type { ChannelSettings } from "../settings/channels.ts"

export const unknownKinds = (
  settings: Settings,
  channels: ReadonlyArray<ChannelSettings> = settings.channels
): ReadonlyArray<KeyError> => channels.flatMap((channel) => unknownIn(channel, catalogOf(settings).alertNames))

const unknownIn = ({ kinds, name }: ChannelSettings, known: ReadonlyArray<string>) =>
  kinds.filter((kind) => !known.includes(kind)).map((kind) => {
    const near = nearest(kind, known)
    const advice = near === undefined ? "emqttd ctl alerts kinds lists them" : `did you mean ${near}?`
    return { key: `channels.${name}.kinds`, message: `there is no kind of alert "${kind}"; ${advice}` }
  })
