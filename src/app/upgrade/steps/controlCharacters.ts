// `connection.refuse_control_characters` is on by default. The store shows most clients that use such characters: by
// their retained messages, sessions and wills, and by the last topic in the list of devices.
import { Effect, Schema } from "effect"
import { isOfClient, shownId } from "../../../config/sessionIds.ts"
import type { Installation, UpgradeStep } from "../../../manage/upgrade/UpgradeStep.ts"
import { escapedWord, hasControl } from "../../../mqtt/controlCharacters.ts"
import { Shape } from "../../../mqtt/publishLayout.ts"
import { TopicTable } from "../../../mqtt/TopicTable.ts"
import { eachRecord, eachRetained, eachSession } from "../../../store/eachRecord.ts"
import type { StoredContent } from "../../../store/Engine.ts"
import { jsonCodec } from "../../../store/RecordKind.ts"
import { readableMessage } from "../../../store/storedMessage.ts"
import { deviceRecordKind } from "../../../store/StoredState.ts"

const key = "connection.refuse_control_characters"

const deviceCodec = jsonCodec(Schema.Struct({
  connected_at: Schema.optional(Schema.Finite),
  client_id: Schema.optional(Schema.String),
  topic: Schema.optional(Schema.String)
}))

/** Returns the first use that the store shows. */
const exampleIn = Effect.fnUntraced(function* (store: NonNullable<Installation["store"]>) {
  const topics = new TopicTable({ slots: 2 })
  let example: string | undefined
  const note = (what: string, text: string, isUse = hasControl(text)): void => {
    if (isUse) example ??= `${what} ${escapedWord(text.slice(0, 200))}`
  }
  // The start of the broker reports a message that cannot be read.
  const noteMessage = (what: string, content: StoredContent): void => {
    const message = readableMessage(content, topics, () => {})
    if (message === undefined) return
    note(`the ${what} on`, message.topic)
    note(`a property of the ${what} on`, message.topic, message.hasControlProperty)
  }
  yield* eachRetained(store, ({ message }) => noteMessage("retained message", message))
  yield* eachSession(store, ({ row: { clientId, will }, subscriptions }) => {
    if (!isOfClient(clientId)) return
    note("the client ID", shownId(clientId))
    for (const { topicFilter } of subscriptions) note("the subscription", topicFilter)
    if (will === null) return
    const shape = Shape.Version5 | ((will.packet[0] ?? 0) & Shape.QoS)
    noteMessage("will", { packet: will.packet, shape, publisher: "", receivedAt: 0, expiresAt: 0 })
  })
  yield* eachRecord(store, deviceRecordKind, ({ key, value }) => {
    const { client_id = shownId(key), connected_at, topic = "" } = deviceCodec.decode(key, value) ?? {}
    if (connected_at === undefined) return
    note("the client ID", client_id)
    note("the topic", topic)
  })
  return example
})

export const controlCharacters: UpgradeStep = {
  name: "control_characters",
  find: Effect.fnUntraced(function* ({ loaded, store }) {
    if (store === undefined || loaded.originOf(key.split(".")) !== undefined) return undefined
    const example = yield* exampleIn(store)
    return example === undefined ? undefined : {
      loss: `Clients that use control characters, as in ${example}, are now refused.`,
      choices: [
        { line: `${key} = true`, effect: "refuses them, so correct these clients first" },
        { line: `${key} = false`, effect: "admits them, and strict subscribers disconnect at their messages" }
      ]
    }
  })
}
