// The warnings that follow from the values of the settings, wherever these come from.
import { declarationsOf } from "./Catalog.ts"
import { clusterWarnings } from "./clusterErrors.ts"
import { databaseWarnings } from "./database/databasesIn.ts"
import { unusedAuthenticators } from "./ignoredSettings.ts"
import { jwtWarnings } from "./sections/authenticators/jwt.ts"
import type { Settings } from "./Settings.ts"
import { firstPlaceholder } from "./TopicTemplate.ts"

export const settingsWarnings = (settings: Settings): ReadonlyArray<string> => [
  ...declarationsOf(settings).flatMap(({ warnings }) => warnings?.(settings) ?? []),
  ...placeholderWarnings(plainTopics(settings)),
  ...clusterWarnings(settings),
  ...unusedAuthenticators(settings),
  ...jwtWarnings(settings),
  ...databaseWarnings(settings)
]

const plainTopics = ({ access, connection, retain, rewrite, streams }: Settings) => ({
  "access.refused_subscriptions": access.refusedSubscriptions,
  "connection.response_information": [connection.responseInformation],
  "retain.expiry_by_topic.filter": retain.expiryByTopic.map(({ filter }) => filter),
  "rewrite.rules.filter": rewrite.rules.map(({ filter }) => filter),
  ...Object.fromEntries(streams.map(({ filters, name }) => [`streams.${name}.filters`, filters]))
})

/** For topics that belong to no client. It is no error, because a topic may really have such a level. */
export const placeholderWarnings = (bySetting: Record<string, ReadonlyArray<string>>): ReadonlyArray<string> =>
  Object.entries(bySetting).flatMap(([setting, topics]) => {
    const [placeholder] = topics.flatMap((topic) => firstPlaceholder(topic) ?? [])
    return placeholder === undefined ? [] : `${setting} takes no placeholders, so ${placeholder} is plain text`
  })

/** The broker gives this advice to a bridge that has reached it from the same broker or cluster. */
export const ownBridgeAdvice =
  `with MQTT 5 a broker drops its own messages as duplicates; write protocol = "3.1.1", or use a message rule`
