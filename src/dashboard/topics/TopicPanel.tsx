// The panel of the open topic: what one can do with it, and its values.
import { useState } from "preact/hooks"
import type { ListedStream } from "../../manage/streams/api.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { mayChange } from "../state/api.ts"
import { goToNew } from "../state/route.ts"
import { texts } from "../texts.ts"
import { KeepHistory, streamOf } from "./KeepHistory.tsx"
import { PublishForm } from "./PublishForm.tsx"
import { useValues } from "./useValues.ts"
import { Values } from "./Values.tsx"

const t = texts.values

interface Props {
  readonly topic: string
  /** Undefined until the broker has listed them. */
  readonly streams: ReadonlyArray<ListedStream> | undefined
}

export const TopicPanel = ({ streams, topic }: Props) => {
  // A part of a Sparkplug payload cannot be decoded.
  const followed = useValues(topic, sparkplugTopic(topic) !== undefined)
  const [isPublishing, setPublishing] = useState(false)
  const stream = streams && streamOf(streams, topic)
  const isUnkept = streams !== undefined && stream === undefined
  return (
    <>
      {mayChange() && (
        <div class="row topic-actions">
          <button aria-expanded={isPublishing} onClick={() => setPublishing(!isPublishing)}>{t.publish.open}</button>
          {isUnkept && <KeepHistory topic={topic} />}
          <button onClick={() => goToNew("rules", topic)}>{t.toDatabase}</button>
        </div>
      )}
      {isPublishing && <PublishForm topic={topic} latest={followed.values[0]} />}
      <Values topic={topic} followed={followed} stream={stream?.name} />
      {isUnkept && <footer>{t.noStream} {mayChange() ? t.addsStream : t.othersAddStream}</footer>}
    </>
  )
}
