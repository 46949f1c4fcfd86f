// Shows messages with their decoded values, and says what is wrong with each.
import { clientText } from "../../../dashboard/state/tenants.ts"
import { PayloadCell } from "../../../dashboard/widgets/MessageTable.tsx"
import { Paragraph, Text, Time } from "../../../dashboard/widgets/Text.tsx"
import type { CheckedMessage } from "../api.ts"

export const CheckedMessages = ({ of }: { readonly of: ReadonlyArray<CheckedMessage> }) => (
  <ol class="events steps">
    {of.map((message) => (
      <li key={`${message.at} ${message.topic} ${message.payload}`} class={message.error ? "bad" : "good"}>
        <b>{message.error ? "Invalid" : "Valid"}</b>
        <div>
          <p class="quiet">
            <Time at={message.at} /> · <Text of={message.topic} />
            {message.publisher && <Text of={` · ${clientText({ id: message.publisher, tenant: message.tenant })}`} />}
          </p>
          {message.error && <Paragraph of={message.error} most={1_000} />}
          <PayloadCell of={message.decoded?.error ? { ...message, decoded: undefined } : message} />
        </div>
      </li>
    ))}
  </ol>
)
