// The topics to which a client has published, each with its last value.
import { bytesText } from "../format/numbers.ts"
import { login } from "../state/api.ts"
import type { ClientName } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { Age } from "../topics/Age.tsx"
import { TopicLink } from "../topics/TopicLink.tsx"
import { useValues } from "../topics/useValues.ts"
import { Preview } from "../widgets/Payload.tsx"

/** Each value is one more request of the page's stream. */
const maxValues = 8

const LastValue = ({ id, tenant, topic }: ClientName & { readonly topic: string }) => {
  const value = useValues(topic, false).values.find((one) => one.publisher === id && one.tenant === tenant)
  if (value === undefined) return null
  const { at, content, payload_bytes: size, start } = value
  return (
    <div>
      {content.kind === "binary" || content.kind === "image"
        ? bytesText(size)
        : <Preview of={content.text} most={120} isCut={start.length < size} />}{" "}
      <span class="quiet">
        <Age at={at} />
      </span>
    </div>
  )
}

export const LastValues = ({ id, tenant, topics }: ClientName & { readonly topics: ReadonlyArray<string> }) =>
  topics.length === 0 ? null : (
    <>
      <h3>{texts.client.published}</h3>
      <ul class="last-values">
        {topics.map((topic, index) => (
          <li key={topic}>
            <TopicLink topic={topic} />
            {login.value?.payloads && index < maxValues && <LastValue id={id} tenant={tenant} topic={topic} />}
          </li>
        ))}
      </ul>
    </>
  )
