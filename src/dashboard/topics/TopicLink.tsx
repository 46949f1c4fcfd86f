// The name of a topic, which opens its values.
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
