// Shows the name of a topic. A click opens the topic's values.
import { go } from "../state/route.ts"
import { Text } from "../widgets/Text.tsx"

export const TopicLink = ({ topic }: { readonly topic: string }) => (
  <button
    class="link"
    onClick={() => go("topics", topic)}
  >
    <Text of={topic} most={80} />
  </button>
)
