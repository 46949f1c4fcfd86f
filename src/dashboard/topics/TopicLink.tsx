// Shows the name of a topic. A click opens the topic's values.
import { Text } from "../widgets/Text.tsx"
import { openTopic } from "./address.ts"

export const TopicLink = ({ topic }: { readonly topic: string }) => (
  <button
    class="link"
    onClick={() => openTopic(topic)}
  >
    <Text of={topic} most={80} isName />
  </button>
)
