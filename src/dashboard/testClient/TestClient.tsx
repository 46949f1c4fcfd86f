// A real MQTT client in the page. It has the rights of the MQTT user that it logs in with, not those of the
// administrator.
import { useMemo, useState } from "preact/hooks"
import type { JointStatus } from "../../manage/node/api.ts"
import { contentOf } from "../format/payload.ts"
import { isOpen, login, mayChange } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Card, Properties } from "../widgets/Card.tsx"
import { Check, Field, type Fields, Form } from "../widgets/Form.tsx"
import { Badge } from "../widgets/notices.tsx"
import { Payload, Preview } from "../widgets/Payload.tsx"
import { Name, Paragraph, Text, Time } from "../widgets/Text.tsx"
import type { Outgoing, Received } from "./packets.ts"
import { type Identity, type Line, TestConnection, testState, update } from "./TestConnection.ts"

const t = texts.testClient
const manual = "docs/reference/http.md#test-client-and-page-behavior"
const c = texts.columns
const levels = ["0", "1", "2"]
const ownId = `dashboard-${Math.random().toString(36).slice(2, 8)}`

const messageOf = (field: Fields): Outgoing => {
  if (/[#+]/.test(field("topic") + field("response_topic"))) throw new Error(t.noWildcards)
  return {
    topic: field("topic"),
    payload: field("payload"),
    qos: Number(field("qos")),
    retain: field("retain") !== "",
    expirySeconds: field("expiry") === "" ? undefined : Number(field("expiry")),
    responseTopic: field("response_topic"),
    correlationData: field("correlation_data"),
    userProperties: field("properties").split(/\r?\n/).filter((line) => line !== "").map((line) => {
      const [name = "", ...value] = line.split("=")
      return [name, value.join("=")]
    })
  }
}

export const TestClient = () => {
  const { connection, filters, identity, isRepeating, sent } = useShared(testState)
  // This request makes the broker count messages, so the topics of the test client appear in the tree.
  useLive("topics/tree")
  if (!mayChange()) {
    return (
      <Card title={texts.parts.try}>
        <p class="empty">{t.notForViewers}</p>
      </Card>
    )
  }
  return (
    <div class="columns test-client">
      <div class="part">
        <Card
          title={t.connection}
          tools={
            <>
              <Badge tone={connection ? "good" : "idle"}>
                {connection ? texts.client.connected : texts.client.gone}
              </Badge>
              {connection && <button onClick={() => connection.disconnect()}>{texts.client.kick.verb}</button>}
            </>
          }
        >
          {connection === undefined ? <Connect last={identity} /> : (
            <div class="row bar">
              <Properties
                of={[[c.user, identity?.userName || t.anonymous], [c.client, identity?.clientId], [
                  c.listener,
                  identity?.listener
                ]]}
              />
            </div>
          )}
        </Card>
        <Card title={t.subscribe}>
          <Form
            manual={manual}
            verb={t.subscribe}
            isDisabled={!connection}
            run={(field) => connection?.subscribe(field("filter"), Number(field("qos")))}
          >
            <Field label={c.filter} name="filter" defaultValue="hello/#" required />
            <Field label={c.qos} name="qos" options={levels} defaultValue="1" />
          </Form>
          {filters.map((filter) => (
            <div key={filter} class="row bar">
              <code>
                <Name of={filter} />
              </code>
              <button class="plain" onClick={() => connection?.unsubscribe(filter)}>{t.unsubscribe}</button>
            </div>
          ))}
        </Card>
        <Card
          title={t.publish}
          tools={isRepeating && <button onClick={() => connection?.stopRepeating()}>{t.stop}</button>}
        >
          <Form
            manual={manual}
            verb={t.publish}
            isDisabled={!connection}
            run={(field) => connection?.publish(messageOf(field), Number(field("repeat")))}
          >
            <Field label={c.topic} name="topic" defaultValue="hello/world" required />
            <Field label={c.qos} name="qos" options={levels} defaultValue="1" />
            <Field label={t.payload} name="payload" type="lines" wide />
            <details class="wide">
              <summary>{t.options}</summary>
              <div class="fields">
                <Field label={t.expiry} name="expiry" type="number" />
                <Field label={t.repeat} name="repeat" options={t.repeats} />
                <Field label={t.responseTopic} name="response_topic" />
                <Field label={t.correlationData} name="correlation_data" />
                <Field label={t.properties} name="properties" type="lines" placeholder="name=value" wide />
              </div>
            </details>
            <Check label={t.retain} name="retain" />
          </Form>
          {sent.map((message) => (
            <div key={message} class="row bar">
              <code>
                <Name of={message.topic} />{" "}
                <span class="quiet">
                  <Name of={message.payload} />
                </span>
              </code>
              <button class="plain" disabled={!connection} onClick={() => connection?.publish(message)}>
                {t.again}
              </button>
            </div>
          ))}
        </Card>
      </div>
      <Messages />
    </div>
  )
}

const Connect = ({ last }: { readonly last: Identity | undefined }) => {
  const running = useLive<JointStatus>("status").value?.listeners.filter(({ state }) => state === "running") ?? []
  const { paths = {}, tenant } = login.value ?? {}
  const listeners = isOpen("status") ? running.map(({ name }) => name) : Object.keys(paths)
  const connect = (field: Fields) =>
    new TestConnection(
      { clientId: field("id"), userName: field("user"), listener: field("listener") },
      field("password")
    ).accepted
  return (
    <Form manual={manual} verb={t.connect} isDisabled={listeners.length === 0} run={connect}>
      <Field
        label={c.user}
        name="user"
        defaultValue={last?.userName}
        placeholder={tenant === undefined ? t.anonymous : `${tenant}/…`}
      />
      <Field label={c.password} name="password" type="password" autocomplete="new-password" />
      <Field label={c.client} name="id" defaultValue={last?.clientId ?? ownId} required />
      <Field
        label={c.listener}
        name="listener"
        options={listeners}
        defaultValue={last?.listener}
      />
      <p class="quiet hint">{t.rights}</p>
    </Form>
  )
}

const previewBytes = 160
const shownBytes = 4_096
const shownProperties = 30

/**
 * The messages and responses that the test client has got, one a line and the latest first. A message opens on a click.
 */
const Messages = () => {
  const { lines } = useShared(testState)
  const [held, setHeld] = useState<ReadonlyArray<Line>>()
  const shown = held ?? lines
  const unseen = (lines[0]?.number ?? 0) - (shown[0]?.number ?? (lines.at(-1)?.number ?? 1) - 1)
  const clear = () => {
    update({ lines: [] })
    setHeld(held && [])
  }
  const tools = (
    <>
      <button class="plain" onClick={clear}>{t.clear}</button>
      <button aria-pressed={held !== undefined} onClick={() => setHeld(held ? undefined : lines)}>
        {held ? t.resume(unseen) : texts.page.pause}
      </button>
    </>
  )
  return (
    <Card title={t.messages} tools={tools}>
      {shown.length === 0 ? <p class="empty">{t.noMessages}</p> : (
        <ol class="events lines scroll" tabIndex={0}>
          {shown.map(({ at, message, number, text, tone }) => (
            <li key={number} class={message ? "message" : tone}>
              <Time at={at} />
              {/* New lines would push an open message out of view. */}
              {message ? <Message of={message} onOpen={() => setHeld(shown)} /> : <Paragraph of={text} />}
            </li>
          ))}
        </ol>
      )}
    </Card>
  )
}

const previewOf = (payload: Uint8Array): string =>
  contentOf(payload.subarray(0, previewBytes), true).text.replace(/[\t\n\r ]+/g, " ")

const Message = ({ of, onOpen }: { readonly of: Received; readonly onOpen: () => void }) => {
  const [isOpen, setOpen] = useState(false)
  // A message never changes, so its line renders once.
  const line = useMemo(() => (
    <summary>
      <b>
        <Text of={of.topic} most={60} />
      </b>
      <code class="quiet">
        <Preview of={previewOf(of.payload)} isCut={of.payload.length > previewBytes} />
      </code>
      {of.retain && <span class="count">{texts.topics.isRetained}</span>}
      <span class="count wide-only">{texts.columns.qos} {of.qos}</span>
    </summary>
  ), [of])
  return (
    <details
      onToggle={({ currentTarget: { open } }) => {
        setOpen(open)
        if (open) onOpen()
      }}
    >
      {line}
      {isOpen && <Content of={of} />}
    </details>
  )
}

const Content = ({ of: { payload, properties, qos, topic } }: { readonly of: Received }) => (
  <>
    <p class="quiet">
      <Text of={topic} /> · {texts.columns.qos} {qos}
    </p>
    {properties.slice(0, shownProperties).map(([name, value], index) => (
      <p key={index} class="quiet">
        <Name of={name} />: <Text of={value} />
      </p>
    ))}
    {properties.length > shownProperties && <p class="quiet">{t.moreProperties(properties.length - shownProperties)}
    </p>}
    <Payload
      start={useMemo(() => payload.subarray(0, shownBytes), [payload])}
      size={payload.length}
      loadAll={() => Promise.resolve(payload)}
    />
  </>
)
